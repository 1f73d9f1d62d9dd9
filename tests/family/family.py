"""Sets the family's house up as its owner would: files, ``kv up``, a login for the gateway, pairing, and then rules."""

from __future__ import annotations

import os
import signal
from collections.abc import Callable
from contextlib import ExitStack, closing
from pathlib import Path
from typing import Any

import yaml

from kvnode.client import sync
from tests.agents.notify.telegram import TOKEN
from tests.failover.devices import Phone
from tests.failover.lan import DEVICES, ROUTER, Host, Machine, make_switch, until
from tests.failover.tour import standing_of
from tests.family.devices import GROUP, Garage, Knx, Truth, Zigbee
from tests.family.oracle import Oracle
from tests.family.views import AppleHome, Page, Tree, Why, kv

FILES = Path(__file__).with_name("house")
HOST_NAMES = ("attic", "cellar")
TELEGRAM = f"{DEVICES}:8081"


class Family:
    """The house with all that is around it. The caller is the first process of new network and process namespaces."""

    def __init__(self, folder: Path, host_count: int, more_devices: dict[str, Any]) -> None:
        make_switch()
        self._more_devices = more_devices
        self.folder = folder
        self.router = Machine("router", ROUTER)
        names = HOST_NAMES[:host_count]
        lines = "".join(f'  {name}: {{notify: {{allow: "{DEVICES}:8080,{TELEGRAM}"}}}}\n' for name in names)
        files = {"house.yaml": (FILES / "house.yaml").read_text(), "hosts.yaml": f"hosts:\n{lines}"}
        files["secrets.yaml"] = yaml.safe_dump({"notify": {f"http://{TELEGRAM}": {"token": TOKEN}}})
        self.hosts = [Host(name, f"10.77.0.{n}", folder / name, files) for n, name in enumerate(names, 1)]
        self.admin = self.hosts[0]
        """The host with the admin key."""
        self._files = self.admin.card / "house"
        self.knx, self.garage, self.phone = Knx(folder), Garage(folder), Phone()
        self._stack = ExitStack()
        self._added: list[Callable[[], Truth]] = []

    def move_in(self) -> None:
        self._start_hosts()
        settings = yaml.safe_load(self.kv("mqtt", "login", "zigbee2mqtt"))
        self.zigbee = Zigbee(self.folder, settings, self._more_devices)
        self.apply("zigbee.yaml", self.zigbee.house_file())
        until(lambda: GROUP in self.kv("mqtt", "discovered"), "the announcement of the group")
        self.kv("mqtt", "adopt", "house", "#", "home", "--device", GROUP, "--into", self._files)
        self.kv("apply", self._files, "--yes")
        self.zigbee.report_all()
        token = (self.admin.card / "kvnode/admin/login-link").read_text().strip().partition("#login=owner:")[2]
        self.owners_login = f"owner:{token}"
        self.page = self._stack.enter_context(closing(Page(token)))
        self.apple_home = self._stack.enter_context(closing(AppleHome(self.admin)))
        views = [*map(Tree, self.hosts), self.page, self.apple_home, Why(self.hosts[-1])]
        self._oracle = Oracle(self.truths, views, self.hosts)
        self.check, self.check_passing = self._oracle.check, self._oracle.check_passing
        self.check()
        self.apply("rules.yaml", (FILES / "rules.yaml").read_text())
        until(self._are_rules_ready, "the rules")
        self.check()

    def close(self) -> None:
        self._stack.close()
        for host in self.hosts:
            host.signal(signal.SIGKILL)

    def _start_hosts(self) -> None:
        assert self.admin.up(), self.admin.log
        for host in self.hosts[1:]:
            self.kv("cluster", "invite", host.name, "--file", host.card / "invitation")
            assert host.up("--invitation", "invitation"), host.log

    def apply(self, name: str, text: str) -> None:
        """Write one of the house's files, and apply it."""
        (self._files / name).write_text(text)
        self.kv("apply", self._files, "--yes")

    def keep_out_of_apple_home(self, *paths: str) -> None:
        """Exclude values in the main file. The next :meth:`apply` takes that along."""
        file = self._files / "house.yaml"
        file.write_text(file.read_text().replace("homekit: {", f"homekit: {{exclude: [{', '.join(paths)}], ", 1))

    def refusal_of(self, text: str) -> str | None:
        """Return the message with which ``kv plan`` refuses a further file, if it does."""
        draft = self._files / "draft.yaml"
        draft.write_text(text)
        done = kv(self.admin, "plan", self._files)
        draft.unlink()
        return done.stderr if done.returncode else None

    def rename(self, old: str, new: str) -> None:
        self.kv("rename", old, new, "--dir", self._files, "--yes")

    def add_device(self, truth: Callable[[], Truth]) -> None:
        """Let all further checks cover a device that a story has built."""
        self._added.append(truth)
        self._oracle.add(truth())

    def _are_rules_ready(self) -> bool:
        names = yaml.safe_load((FILES / "rules.yaml").read_text())["rules"]
        listed = self.kv("rules", "list")
        return all(name in listed for name in names) and "waiting" not in listed

    def kv(self, *words: object, code: int = 0) -> str:
        """Run ``kv`` as the owner, and return its output. With a `code` other than 0, add its messages."""
        done = kv(self.admin, *words)
        assert done.returncode == code, f"kv {words} ended with {done.returncode}: {done.stdout}{done.stderr}"
        return done.stdout if code == 0 else done.stdout + done.stderr

    def lead_and_standby(self) -> list[Host]:
        lead = standing_of(self.admin).lead
        return sorted(self.hosts, key=lambda host: host.name != lead)

    def signal_agent(self, kind: str, number: int) -> None:
        """Send a signal to the active instance of an agent."""
        with sync.connect(self.admin.node) as client:
            os.kill(client.get(f"@.status.agent.{kind}.house").value["pid"], number)

    def truths(self) -> list[Truth]:
        return [*self.zigbee.truths(), *self.knx.truths(), *self.garage.truths(), *(truth() for truth in self._added)]
