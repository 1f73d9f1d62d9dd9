"""Keys, names and the commands of adoption, in a secured house under ``kv up``."""

from __future__ import annotations

import base64
import json
from contextlib import ExitStack

import pytest

from tests.agents.esphome.fake_board import FakeBoard
from tests.support.houses import RealHouse, real_house
from tests.support.nodes import wait_for

__all__ = ["real_house"]
pytestmark = pytest.mark.integration

KEY, OTHER_KEY = (base64.b64encode(bytes([byte]) * 32).decode() for byte in (1, 2))


def test_each_board_that_cannot_be_used_has_one_error_that_says_why(real_house: RealHouse) -> None:
    house = real_house
    boards = {name: FakeBoard(name, KEY) for name in ("good", "keyless", "mistyped")}
    boards |= {"plain": FakeBoard("plain"), "moved": FakeBoard("stranger")}
    values = {
        f"home.{name}": {"esphome": {"adopt_device": name, "host": "127.0.0.1", "port": board.port}}
        for name, board in boards.items()
    }
    house.write(f"agents: {{esphome: {{discovery: false}}}}\nvalues: {json.dumps(values)}\n")
    secrets = {"good": {"key": KEY}, "mistyped": {"key": OTHER_KEY}, "plain": {"key": KEY}}
    house.write(json.dumps({"esphome": secrets}), "secrets.yaml")
    (house.folder / "secrets.yaml").chmod(0o600)
    with ExitStack() as stack:
        for board in boards.values():
            board.start()
            stack.callback(board.stop)
        stack.enter_context(house.up())
        house.until("home.good.level", 1)
        house.kv("set", "home.good.level", "5")
        wait_for(lambda: boards["good"].level == 5, "the command")
        for name, message in {
            "keyless": "keyless needs its encryption key; see secrets.yaml",
            "mistyped": "mistyped does not accept the key; see secrets.yaml",
            "plain": "plain has no encryption, so remove its key; see secrets.yaml",
            "moved": "moved is not at 127.0.0.1, where stranger answers",
        }.items():
            house.until(f"@.errors.esphome.house.home-{name}", lambda error, it=message: error["message"] == it)
        assert KEY not in house.log
        assert OTHER_KEY not in house.log
