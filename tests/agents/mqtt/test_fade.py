"""A fade reaches a light as one message, with its duration."""

from __future__ import annotations

import json
from typing import Any

import pytest

from kvagents.mqtt.platforms import Context, parts_of

LIGHT = {"platform": "light", "schema": "json", "command_topic": "l/set", "supported_color_modes": ["color_temp"]}


@pytest.mark.parametrize(
    ("command", "message"),
    [
        ({"seconds": 2, "switch": False}, {"state": "OFF", "transition": 2}),
        (
            {"seconds": 0.5, "brightness": 40, "colour_temp": 2500},
            {"state": "ON", "brightness": 102, "color_temp": 400, "transition": 0.5},
        ),
    ],
)
def test_a_fade_is_one_message(command: Any, message: Any):
    write = parts_of(LIGHT)["fade"].write
    assert write is not None
    assert [json.loads(payload) for _, payload in write(command, Context(lambda *_: ""))] == [message]


def test_a_light_that_cannot_fade_has_no_such_part():
    assert "fade" not in parts_of(LIGHT | {"transition": False})
