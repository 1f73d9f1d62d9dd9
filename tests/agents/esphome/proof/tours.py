"""The steps of each proof. ``test_firmware.py`` runs them in new network and process namespaces."""

from __future__ import annotations

import json
import re
import sys
import tempfile
import time
from collections.abc import Callable
from itertools import islice
from pathlib import Path
from typing import Any

import aioesphomeapi as api
from pytest import approx  # noqa: PT013 - this is no test module
from zeroconf import Zeroconf

from kvnode.client import sync
from kvnode.model.quality import STARTING
from tests.agents.esphome.proof.boards import Board, OtherClient
from tests.failover.lan import DEVICES, ROUTER, Host, Machine, make_switch, until
from tests.failover.tour import say, standing_of

HOUSE = "hosts: {attic: {}}\nagents: {esphome: {}}\n"
RULE = """
values: {home.dry: {kind: switch, initial: true}}
rules: {water: {in: home, while: dry, do: {home.porch.relay: true}}}
"""
RED = {"red": 102, "green": 0, "blue": 0}
COMMANDS = [
    ("relay", True, "Relay", {"state": True}),
    ("demo_brightness_light.brightness", 40, "Demo Brightness Light", {"state": True, "brightness": approx(0.4)}),
    ("demo_rgb_light.colour", RED, "Demo RGB Light", {"red": 1, "green": 0, "color_brightness": approx(0.4)}),
    ("demo_rgbww_light.colour_temp", 4000, "Demo RGBWW Light", {"color_temperature": 250, "color_brightness": 0}),
    ("demo_rgbww_light.colour", RED, "Demo RGBWW Light", {"white": 0, "red": 1}),
    ("demo_cwww_light.colour_temp", 2000, "Demo CWWW Light", {"warm_white": 1, "cold_white": 0}),
    ("demo_garage_door", 100, "Demo Garage Door", {"position": 1}),
    ("demo_living_room_window", 30, "Demo Living Room Window", {"position": approx(0.3)}),
    ("demo_living_room_window.tilt", 50, "Demo Living Room Window", {"tilt": 0.5}),
    ("demo_percentage_limited_fan.speed", 60, "Demo Percentage Limited Fan", {"state": True, "speed_level": 3}),
    ("demo_heatpump.setpoint", 22.5, "Demo Heatpump", {"target_temperature": 22.5}),
    ("demo_hvac.mode", "cool", "Demo HVAC", {"mode": api.ClimateMode.COOL}),
    ("demo_hvac.fan_mode", "Auto High", "Demo HVAC", {"custom_fan_mode": "Auto High"}),
    ("demo_ecobee.setpoint_low", 19, "Demo Ecobee", {"target_temperature_low": 19}),
    ("demo_lock", True, "Demo Lock", {"state": api.LockState.LOCKED}),
    ("demo_select_1", "Option 2", "Demo Select 1", {"state": "Option 2"}),
    ("probe_input", 12.3, "Probe", {"state": approx(12.3)}),
]
"""A point with a value, and the entity with what the other client then sees."""


class House:
    """A host that is up, with a client."""

    def __init__(self, host: Host) -> None:
        self.host, self.kv = host, sync.connect(host.node, patient=True)

    def has(self, path: str, value: Any = None, quality: str = "fresh", seconds: float = 60) -> None:
        seen = []

        def fits() -> bool:
            state = self.kv.point(path)
            seen[:] = [state.reading and state.reading.value, str(state.verdict.quality), state.verdict.reason]
            return seen[1] == quality and value in (None, seen[0])

        try:
            until(fits, f"{path} = {value}, {quality}", seconds)
        except AssertionError as error:
            raise AssertionError(f"{error}; found {seen}; errors: {self.errors()}") from None

    def values(self, top: str) -> dict[str, Any]:
        return {str(row.path): row.value for row in self.kv.tree(top)}

    def errors(self) -> list[str]:
        return [error["code"] for error in self.values("@.errors.esphome").values() if error["resolved"] is None]

    def has_errors(self, *codes: str) -> None:
        until(lambda: self.errors() == list(codes), f"the errors {codes}", 60)


def started(folder: Path, text: str) -> House:
    host = Host("attic", "10.77.0.1", folder / "attic", {"house.yaml": text})
    assert host.up(), host.log
    return House(host)


def life_of_a_board(folder: Path) -> None:
    zeroconf, house = Zeroconf(interfaces=[DEVICES]), started(folder, HOUSE)
    board, kv = Board(1, folder, zeroconf), house.host.kv
    board.start("mains")
    until(lambda: house.values("@.esphome.discovered"), "the announcement")
    assert board.name in kv("esphome", "discovered")
    kv("esphome", "adopt", "house", "*", "home", "--into", "house")
    kv("apply", "house", "--yes")
    house.has("home.porch_000001.temperature", 21.5)
    until(lambda: not house.values("@.esphome.discovered"), "the end of the offer")
    kv("rename", "home.porch_000001", "home.porch", "--dir", "house", "--yes")
    house.has("home.porch.shed_temperature", 4.2)
    assert kv("plan", "house") == "no changes"
    use_all_platforms(house, OtherClient(board))

    board.pull_plug()
    house.has("home.porch.relay", quality="lost")
    assert not house.kv.command("home.porch.relay", False).is_carried_out
    house.has_errors("offline")

    board.start("battery")
    house.has("home.porch.battery", 87)
    house.has("home.porch.temperature", 18.5)
    house.has("home.porch.heater", quality="missing")
    house.has_errors()
    sleep_and_wake(house, board)

    spare = Board(2, folder, zeroconf)
    spare.start("mains")
    until(lambda: house.values("@.esphome.discovered"), "the spare")
    kv("esphome", "replace", "home.porch", spare.name)
    house.has("home.porch.temperature", 21.5)
    house.has_errors()

    kv("export", "house")
    assert sorted(file.name for file in (folder / "attic/house").glob("*.yaml")) == ["esphome-house.yaml", "house.yaml"]
    assert spare.name in (folder / "attic/house/esphome-house.yaml").read_text()
    (folder / "attic/house/esphome-house.yaml").unlink()
    kv("apply", "house", "--yes")
    house.has("home.porch.temperature", quality="missing")
    until(lambda: list(house.values("agent.esphome")) == ["agent.esphome.house"], "the end of the descriptions")
    kv("esphome", "adopt", "house", spare.name, "home")
    house.has("home.porch_000002.temperature", 21.5)


def use_all_platforms(house: House, other: OtherClient) -> None:
    house.has("home.porch.probe", quality="fault")
    for name, value, entity, fields in COMMANDS:
        result = house.kv.command(f"home.porch.{name}", value)
        assert result.is_carried_out, (name, result)
        other.sees(entity, **fields)
        house.has(f"home.porch.{name}", value)
    assert str(house.kv.command("home.porch.relay", True).outcome) == "done", "the board has that state already"
    house.has("home.porch.probe", 12.3)
    other.send("number", "Probe input", state=-1)
    house.has("home.porch.probe", quality="fault")
    other.send("switch", "Heater", state=True)
    house.has("home.porch.heater", True)
    assert house.kv.command("home.porch.ring", True).is_carried_out
    house.has("home.porch.door", True)
    house.has("home.porch.bell", "double")
    first = house.kv.get("home.porch.bell").dot
    other.send("button", "Ring")
    until(lambda: house.kv.get("home.porch.bell").dot != first, "the same event again")
    assert str(house.kv.command("home.porch.gate", True).outcome) == "sent"
    time.sleep(15)  # a second pulse would come within this time
    assert house.kv.command("home.porch.water", 30).is_carried_out
    events = [(event.path[-1], event.value) for event in islice(house.kv.events("home.porch.events", back=60), 2)]
    assert events == [("pulsed", {}), ("watered", {"seconds": "30"})], events
    house.has_errors()


def sleep_and_wake(house: House, board: Board, period_s: int = 12) -> None:
    """After three regular naps its values last for two periods, without an error. Then one error opens.

    A rule's wish waits until it wakes.
    """
    for nap in range(3):
        fell_asleep = time.monotonic()
        assert house.kv.command("home.porch.sleep", True).is_carried_out
        board.process.wait(20)
        time.sleep(period_s / 2)
        house.has("home.porch.battery", 87, seconds=0)
        assert house.errors() == []
        if nap < 2:
            before = house.kv.get("home.porch.battery").dot
            board.start("battery")
            until(lambda dot=before: house.kv.get("home.porch.battery").dot != dot, "the reading after a nap")
            time.sleep(max(fell_asleep + period_s - time.monotonic(), 0))
    assert house.kv.get("@.sources.home.porch.battery").value["stale_after"] == approx(2.1 * period_s, rel=0.3)
    house.has("home.porch.battery", 87, "stale")
    house.has_errors("silent")

    rule = house.host.card / "house/rule.yaml"
    rule.write_text(RULE)
    house.host.kv("apply", "house", "--yes")
    house.has("home.porch.relay.set", True)
    board.start("battery")
    house.has("home.porch.relay", True)
    house.has_errors()
    rule.unlink()
    house.host.kv("apply", "house", "--yes")


def is_ready(host: Host) -> bool:
    view = standing_of(host)
    return view.lead == "attic" and not view.unheard and set(view.covered) == set(view.agents)


def takeover(folder: Path) -> None:
    """The lead loses power while the board changes. The other host has all its states without any question."""
    Machine("router", ROUTER)
    board = Board(1, folder)
    board.start("mains")
    other = OtherClient(board)
    line = f"{{adopt_device: {board.name}, host: {DEVICES}, port: {board.port}}}"
    text = f"hosts: {{attic: {{}}, cellar: {{}}}}\nvalues:\n  home.porch: {{esphome: {line}}}\n"
    attic = started(folder, text)
    host = Host("cellar", "10.77.0.2", folder / "cellar", {"house.yaml": text})
    attic.host.kv("cluster", "invite", "cellar", "--file", host.card / "invitation")
    assert host.up("--invitation", "invitation"), host.log
    cellar = House(host)
    cellar.has("home.porch.heater", False)
    until(lambda: all(is_ready(one.host) for one in (attic, cellar)), "a lead and a standby")
    points = [path.removeprefix("@.sources.") for path in attic.values("@.sources.home.porch")]
    steady = [path for path in points if "sensor" not in path and attic.kv.point(path).verdict.is_fresh]
    # A board's stored state renews no value that has an age limit. That is unknown until the agent's start is over.
    limited = [path for path in steady if attic.kv.point(path).point.source.stale_after_s is not None]
    steady = [path for path in steady if path not in limited]
    assert len(steady) > 50

    began = time.monotonic()
    attic.host.power_off()
    other.send("switch", "Heater", state=True)
    cellar.has("home.porch.heater", True)
    first_s = time.monotonic() - began
    for path in steady:
        cellar.has(path, seconds=5)
    say(f"takeover: the changed state after {first_s:.1f} s, all {len(steady)} after {time.monotonic() - began:.1f} s")
    for path in limited:
        cellar.has(path, seconds=STARTING.total_seconds() + 5)
    assert cellar.kv.command("home.porch.relay", True).is_carried_out
    other.sees("Relay", state=True)


def fifty_boards(folder: Path) -> None:
    house, boards = started(folder, HOUSE), [Board(number, folder) for number in range(1, 51)]

    def declared() -> int:
        return sum("config" in source for source in house.values("@.sources.home").values())

    def report(count: int, sensor: str, points: int) -> None:
        for board in boards[:count]:
            house.has(f"home.{board.name}.{sensor}", seconds=180)
        until(lambda: time.sleep(2) or declared() == count * points, "all points", 300)
        house.has_errors()
        pid = house.kv.get("@.claims.esphome.house").value["pid"]
        kib = int(re.findall(r"VmRSS:\s+(\d+)", Path(f"/proc/{pid}/status").read_text())[0])
        say(f"{count} boards of {points} points: {kib / 1024:.0f} MiB")

    for count, new in ((1, boards[:1]), (50, boards[1:])):
        for board in new:
            board.start("battery")
        lines = {one.name: {"adopt_device": one.name, "host": DEVICES, "port": one.port} for one in boards[:count]}
        values = {f"home.{name}": {"esphome": line} for name, line in lines.items()}
        (folder / "attic/house/boards.yaml").write_text(json.dumps({"values": values}))
        house.host.kv("apply", "house", "--yes")
        report(count, "battery", 4)
    for board in boards:
        board.pull_plug()
        board.start("mains")
    report(50, "shed_temperature", 94)


def main(tour: Callable[[Path], None]) -> None:
    make_switch()
    with tempfile.TemporaryDirectory(prefix="kv", ignore_cleanup_errors=True) as folder:
        try:
            tour(Path(folder))
        except BaseException:
            for log in Path(folder).glob("*/log"):
                sys.stderr.write(log.read_text()[-6000:])
            raise


if __name__ == "__main__":
    main({tour.__name__: tour for tour in (life_of_a_board, takeover, fifty_boards)}[sys.argv[1]])
