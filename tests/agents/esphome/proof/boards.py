"""Real firmware on the switch of ``tests.failover.lan``, and a second client beside kvnode."""

from __future__ import annotations

import asyncio
import socket
import subprocess
import threading
from pathlib import Path
from typing import Any

import aioesphomeapi as api
from zeroconf import ServiceInfo, Zeroconf

from kvagents.esphome.search import SERVICE
from tests.agents.esphome.proof.build import firmware
from tests.failover.lan import DEVICES, until


class Board:
    """The firmware for ``host`` has no mDNS, so `zeroconf` announces it with the records that a board sends."""

    def __init__(self, number: int, folder: Path, zeroconf: Zeroconf | None = None) -> None:
        self.name, self.port, self._zeroconf = f"porch-{number:06x}", 6000 + number, zeroconf
        self._env = {"BOARD_PORT": str(self.port), "BOARD_MAC": f"020000{number:06x}", "HOME": str(folder / self.name)}
        text = {"friendly_name": f"Porch {number:06x}", "board": "host", "mac": self._env["BOARD_MAC"]}
        self._service = ServiceInfo(
            SERVICE,
            f"{self.name}.{SERVICE}",
            self.port,
            properties=text,
            server=f"{self.name}.local.",
            addresses=[socket.inet_aton(DEVICES)],
        )

    def start(self, variant: str) -> None:
        self.process = subprocess.Popen([firmware(variant)], env=self._env, stdout=subprocess.DEVNULL)
        until(self._listens, f"the port of {self.name}")
        if self._zeroconf is not None:
            self._zeroconf.update_service(self._service)

    def _listens(self) -> bool:
        with socket.socket() as probe:
            return probe.connect_ex((DEVICES, self.port)) == 0

    def pull_plug(self) -> None:
        self.process.kill()
        self.process.wait()


class OtherClient:
    """Uses a board as Home Assistant does, through the same library."""

    def __init__(self, board: Board) -> None:
        self._loop, self._states = asyncio.new_event_loop(), {}
        threading.Thread(target=self._loop.run_forever, daemon=True).start()
        asyncio.run_coroutine_threadsafe(self._connect(board.port), self._loop).result(30)

    async def _connect(self, port: int) -> None:
        self._client = api.APIClient(DEVICES, port, client_info="Home Assistant")
        await self._client.connect(login=True)
        _, infos, _ = await self._client.device_info_and_list_entities()
        self._keys = {info.name: info.key for info in infos}
        self._client.subscribe_states(lambda state: self._states.update({state.key: state}))

    def sees(self, name: str, **fields: Any) -> None:
        def has_them() -> bool:
            state = self._states.get(self._keys[name])
            return all(getattr(state, field, None) == value for field, value in fields.items())

        until(has_them, f"{name} with {fields}", 20)

    def send(self, platform: str, name: str, **command: Any) -> None:
        self._loop.call_soon_threadsafe(
            lambda: getattr(self._client, f"{platform}_command")(self._keys[name], **command)
        )
