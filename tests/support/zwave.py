"""The real Z-Wave JS UI as a counterpart, on the mock controller of Z-Wave JS. Its tests carry :data:`NEEDS`."""

from __future__ import annotations

import json
import os
import subprocess
from contextlib import AbstractContextManager
from pathlib import Path
from typing import Any

import pytest

from kvnode.cli.processes.ports import free_port
from tests.support.nodes import wait_for

NEEDS = pytest.mark.needs(
    "node", "npm:zwave-js-ui", "npm:zwave-js", "npm:@zwave-js/cc", "npm:@zwave-js/core", "npm:@zwave-js/testing",
    "npm:@zwave-js/config", "npm:@homebridge/ciao",
)  # fmt: skip
RADIO = Path(__file__).with_name("zwave_radio.cjs")
SWITCH, LEAK_SENSOR = 2, 3
"""The ids of its nodes."""
API = "zwave/_CLIENTS/ZWAVE_GATEWAY-house/api"


class ZwaveJsUi(AbstractContextManager["ZwaveJsUi"]):
    """A gateway that uses the broker at a port of loopback, and keeps its files and its log in `folder`.

    With `retain`, it retains its states and announcements. Each ``with`` block is one run.
    """

    def __init__(self, folder: Path, port: int, login: tuple[str, str], *, retain: bool = True) -> None:
        self._folder, self._controller = folder, free_port()
        mqtt = {"name": "house", "host": "127.0.0.1", "port": port, "prefix": "zwave", "qos": 1, "retain": retain}
        mqtt |= {"clean": True, "reconnectPeriod": 500, "auth": True, "username": login[0], "password": login[1]}
        zwave = {"enabled": True, "port": f"tcp://127.0.0.1:{self._controller}", "serverEnabled": False}
        zwave |= {"enableStatistics": False, "disableAutomaticFirmwareUpdateChecks": True, "logEnabled": False}
        zwave["options"] = {"timeouts": {"ack": 30_000, "byte": 30_000}}
        gateway = {"type": 0, "payloadType": 0, "nodeNames": False, "ignoreLoc": True}
        gateway |= {"hassDiscovery": True, "discoveryPrefix": "homeassistant", "retainedDiscovery": retain}
        folder.mkdir(parents=True)
        (folder / "settings.json").write_text(json.dumps({"mqtt": mqtt, "zwave": zwave, "gateway": gateway}))

    def __enter__(self) -> ZwaveJsUi:
        ours, theirs = os.pipe()
        self._replies = os.fdopen(ours)
        with (self._folder / "log").open("w") as log:
            self._process = subprocess.Popen(
                ["node", RADIO, str(self._controller), str(theirs)],
                cwd=self._folder,
                env=os.environ | {"STORE_DIR": str(self._folder), "HOST": "127.0.0.1", "PORT": str(free_port())},
                stdin=subprocess.PIPE,
                stdout=log,
                stderr=log,
                pass_fds=[theirs],
                text=True,
            )
        os.close(theirs)
        try:
            for step in ("Listening on port", "Driver is READY", f"[Node {LEAK_SENSOR:03}] Ready"):
                wait_for(lambda step=step: step in (self._folder / "log").read_text(), step)
        except BaseException:
            self.__exit__(True)
            raise
        return self

    def __exit__(self, failure: object, *_: object) -> None:
        self._process.kill()
        self._process.communicate()
        self._replies.close()
        if failure:
            print(self.log)  # noqa: T201 - pytest shows it

    @property
    def log(self) -> str:
        """The end of its log."""
        return "\n".join(line[:300] for line in (self._folder / "log").read_text().splitlines()[-60:])

    def call(self, *request: Any) -> Any:
        """Make one of the radio's REQUESTS."""
        print(json.dumps(request), file=self._process.stdin, flush=True)
        line = self._replies.readline()
        assert line, f"Z-Wave JS UI has ended:\n{self.log}"
        return json.loads(line)
