"""Builds the channels from the board's configuration. This runs once, and `main` then unloads it to save memory."""

import json

from kvsat.drivers import Base

from .channels import RETRY_AFTER_MS, Channels
from .recovery import recover

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Container, Iterator
    from typing import Any

    from .boot import Boot


def start(boot: "Boot") -> "tuple[Any, Channels]":
    """Return the board's identity and its open channels. If that fails, the outputs are put to rest."""
    with open("identity.json") as file:
        identity = json.load(file)
    port = __import__("kvsat.ports." + identity["port"], None, None, ("Port",)).Port()
    suspended = recover(boot, port.last_mark())
    port.mark(0)
    channels = Channels(port)
    channels.on_trial = boot.state == "trial"
    if boot.state != "bare":
        try:
            with open("config." + boot.version[1]) as file:
                load(channels, file, boot.state == "safe", suspended)
        except BaseException:
            channels.close()
            raise
    return identity, channels


def load(channels: Channels, lines: "Iterator[str]", safe: bool, suspended: "Container[int]" = ()) -> None:
    """Open the channels of a configuration. In `safe` mode, only open the outputs, with their interlocks."""
    count, channels.host_required = json.loads(next(lines))
    channels.safe = safe
    channels.drivers = [None] * count
    channels.values = [None] * count
    channels.pending = [None] * count
    channels.due = [0] * count
    groups = []
    for line in lines:  # the rules come last, but the interlocks must be known before any output is set
        if not line.startswith('["rule"'):
            groups.append(line)
            continue
        from .rules import Rule

        rule = Rule(*json.loads(line)[1])
        if rule.kind == "interlock" or not safe:
            channels.rules.append(rule)
    while groups:
        name, options, pins = json.loads(groups.pop(0))
        if safe and "fail_safe" not in options:
            break  # outputs come first
        _add(channels, name, options, pins, suspended)


def _add(channels: Channels, name: str, options: "Any", pins: list[int], suspended: "Container[int]") -> None:
    """Add the channels that share a driver."""
    driver = None
    for pin in pins:
        index = len(channels.pins)
        channels.drivers[index] = Base(channels.port, options)
        channels.closed[index] = name, options
        channels.pins.append(pin)
        channels.changed.append(0)
        if pin in suspended:
            channels.values[index] = "crashed: it hung or reset the board, which runs without it for an hour"
            channels.due[index] = RETRY_AFTER_MS
        else:
            driver = channels.open(index, driver, 0)
        if "fail_safe" in options:
            for rule in channels.rules:
                if rule.input == index and not any(rule.limits):
                    rule.limits = (False, False)  # no output is below 0, so this limit means "off"
