"""The systems that run the hotel. Their ports are fixed, since each run has a network of its own."""

from __future__ import annotations

import json
import resource
import subprocess
import time
from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, ClassVar, Final

from bench.house.hotel.building import POINTS, house, write_house
from bench.house.hotel.quota import Quota
from bench.house.installation import RELEASE
from bench.house.kv import host_environment
from bench.house.usage import memory_by_process, reaped_cpu_s, usage
from tests.agents.hass.proof import install, server

DEVICES: Final = "198.51.100.10"
"""A second address of that network's loopback. Agents whose devices are at 127.0.0.1 would not roam."""
GATEWAY_PORT: Final = 23671
METERS_PORT: Final = 25020
START_S: Final = 300.0
"""A new host that takes longer to come up has hung."""
STOP_S: Final = 20.0
"""A host that takes longer to stop is killed."""


class Controller(ABC):
    """A system with all its files in `folder`. Each of its hosts has a CPU quota."""

    hosts: ClassVar[tuple[str, ...]]

    def __init__(self, rooms: int, folder: Path) -> None:
        self.rooms: Final = rooms
        self.folder: Final = folder
        self._quotas: Final = {host: Quota(host) for host in self.hosts}
        self._processes: Final[dict[str, subprocess.Popen[bytes]]] = {}

    @abstractmethod
    def set_up(self) -> None:
        """Configure the system, and leave it running."""

    @abstractmethod
    def start(self) -> None:
        """Start all hosts, without waiting for them."""

    def lead(self) -> str:
        """Return the host that serves the KNX line."""
        return self.hosts[0]

    def limit(self, share: float) -> None:
        """Give each host this share of a core."""
        for quota in self._quotas.values():
            quota.limit(share)

    def cpu_s(self) -> dict[str, dict[str, float]]:
        """Return the CPU time so far, by running host and process."""
        return {
            host: usage([process.pid]).cpu_s | {"ended": reaped_cpu_s([process.pid])}
            for host, process in self._processes.items()
        }

    def memory_mb(self, host: str) -> dict[str, float]:
        """Return the memory of each of a host's processes."""
        return memory_by_process([self._processes[host].pid])

    def kill(self, host: str) -> None:
        """End a host without warning."""
        self._quotas[host].kill()
        self._processes.pop(host).wait()

    def stop(self) -> None:
        """Shut down all hosts."""
        for process in self._processes.values():
            process.terminate()
        for host, process in list(self._processes.items()):
            with suppress(subprocess.TimeoutExpired):
                process.wait(STOP_S)
            self.kill(host)

    def close(self) -> None:
        """Kill the hosts that still run, and remove the quotas."""
        self.limit(1.0)
        for host in list(self._processes):
            self.kill(host)
        for quota in self._quotas.values():
            quota.remove()

    def _run(self, host: str, command: Sequence[str], environment: Mapping[str, str]) -> None:
        limited = self._quotas[host].enter(command)
        with (self.folder / f"{host}.log").open("ab") as log:
            self._processes[host] = subprocess.Popen(limited, env=environment, stdout=log, stderr=log, cwd=self.folder)


class KvHotel(Controller):
    """Two hosts under ``kv up`` with its default settings, run by the installation that `python` belongs to."""

    hosts = ("attic", "cellar")

    def __init__(self, rooms: int, folder: Path, python: str) -> None:
        super().__init__(rooms, folder)
        self._command: Final = (python, "-m", "kvnode")

    def set_up(self) -> None:
        """Found the cluster, and have the second host join it."""
        write_house(self.folder / "house", self._house())
        self._first_start("attic")
        self._kv("cluster", "invite", "cellar", "--file", "cellar.invitation")
        self._first_start("cellar", "--invitation", "cellar.invitation")

    def start(self) -> None:
        """Bring up both hosts."""
        for host in self.hosts:
            self._up(host)

    def lead(self) -> str:
        """Return the host that has written the KNX agent's status."""
        if len(self._processes) == 1:
            return next(iter(self._processes))
        return self._kv("get", "@.status.agent.knx.house", "--template", "{node}").strip()

    def time_commands(self) -> dict[str, float]:
        """Rename one lamp in the file, and return the CPU seconds of each command that a user would run then."""
        edited = self._house()
        edited["values"]["home.room0.lamp"]["name"] = f"Lamp {time.time():.0f}"
        write_house(self.folder / "house", edited)
        return {
            "plan": self._time("plan", "house", exit_codes=(1,)),
            "apply": self._time("apply", "house", "--yes", exit_codes=(0,)),
            "doctor": self._time("doctor", exit_codes=(0, 1)),
        }

    def _time(self, *words: str, exit_codes: Sequence[int]) -> float:
        before = resource.getrusage(resource.RUSAGE_CHILDREN)
        output = self._kv(*words, exit_codes=exit_codes)
        after = resource.getrusage(resource.RUSAGE_CHILDREN)
        (self.folder / f"{words[0]}.log").write_text(output)
        return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime

    def _house(self) -> dict[str, Any]:
        ports = {"node": 27590, "broker": 21883, "web": 27580}
        hosts = {}
        for number, host in enumerate(self.hosts):
            hosts[host] = {name: {"listen": f"127.0.0.1:{port + 100 * number}"} for name, port in ports.items()}
        hosts["cellar"]["node"]["peer"] = hosts["attic"]["node"]["listen"]
        return house(self.rooms, f"{DEVICES}:{GATEWAY_PORT}", f"{DEVICES}:{METERS_PORT}", hosts)

    def _first_start(self, host: str, *options: str) -> None:
        self._up(host, *options)
        log = self.folder / f"{host}.log"
        deadline = time.monotonic() + START_S
        while f"kvnode {host} up" not in log.read_text():
            if self._processes[host].poll() is not None or time.monotonic() > deadline:
                raise RuntimeError(log.read_text())
            time.sleep(0.1)  # a log file has to be polled; this is outside the measured time

    def _up(self, host: str, *options: str) -> None:
        self._run(host, [*self._command, "up", "house", "--host", host, *options], host_environment(self.folder, host))

    def _kv(self, *words: str, exit_codes: Sequence[int] = (0,)) -> str:
        command = [*self._command, *words, "--timeout", "60"]
        environment = host_environment(self.folder, "attic")
        done = subprocess.run(command, env=environment, cwd=self.folder, text=True, capture_output=True, check=False)
        if done.returncode not in exit_codes:
            raise RuntimeError(f"kv {words[0]} has ended with {done.returncode}: {done.stdout}{done.stderr}")
        return done.stdout


class HassHotel(Controller):
    """Home Assistant with the KNX integration at its defaults, the recorder, and the automations. It has no meters."""

    hosts = ("hass",)

    def set_up(self) -> None:
        """Configure Home Assistant, and start it."""
        configure_hass(self.folder, self.rooms)
        self.start()

    def start(self) -> None:
        """Start Home Assistant."""
        command = install.enter(RELEASE, ["hass", "--skip-pip", "--config", "/mnt"], self.folder)
        self._run("hass", command, install.environment())


def configure_hass(folder: Path, rooms: int) -> None:
    """Answer the first questions, and add the KNX integration."""
    hass = server.HomeAssistant(RELEASE, folder)
    with hass.running():
        hass.onboard()
    automations = [automation for room in range(rooms) for automation in _automations(room)]
    with (folder / "configuration.yaml").open("a") as configuration:
        configuration.write(f"knx: {json.dumps(_entities(rooms))}\nautomation: {json.dumps(automations)}\n")
    tunnel = {"connection_type": "tunneling", "host": DEVICES, "port": GATEWAY_PORT, "route_back": False}
    data = {**tunnel, "individual_address": "0.0.240", "state_updater": True, "rate_limit": 0}
    knx = {"domain": "knx", "entry_id": "knx", "data": data, "options": {}, "version": 1, "minor_version": 1}
    file = folder / ".storage/core.config_entries"
    stored = json.loads(file.read_text())
    stored["data"]["entries"] = [stored["data"]["entries"][-1] | knx]  # without the weather and the radio
    file.write_text(json.dumps(stored))


def _entities(rooms: int) -> dict[str, list[dict[str, str]]]:
    platforms: dict[str, list[dict[str, str]]] = {"light": [], "switch": [], "binary_sensor": [], "sensor": []}
    for room in range(rooms):
        for name, point in POINTS.items():
            entity = {"name": f"room{room} {name}", "state_address": point.state_address(room)}
            if point.takes_commands:
                platforms[point.kind].append({**entity, "address": point.command_address(room)})
            elif isinstance(point.state, bool):
                platforms["binary_sensor"].append(entity)
            else:
                platforms["sensor"].append({**entity, "type": point.dpt})
    return platforms


def _automations(room: int) -> list[dict[str, Any]]:
    """Return a room's two rules. The first reading of an empty room switches nothing."""
    motion = {"trigger": "state", "entity_id": f"binary_sensor.room{room}_motion"}
    light = {
        "triggers": [{**motion, "to": "on"}, {**motion, "from": "on", "to": "off"}],
        "actions": {"action": "light.turn_{{ trigger.to_state.state }}", "entity_id": f"light.room{room}_lamp"},
    }
    airing = {
        "triggers": {"trigger": "state", "entity_id": f"binary_sensor.room{room}_window", "to": "on"},
        "actions": {"action": "switch.turn_off", "entity_id": f"switch.room{room}_heater"},
    }
    return [light, airing]
