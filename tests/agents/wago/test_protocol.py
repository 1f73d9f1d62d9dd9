"""The parser and the simulator, against a session with the real daemon in its demo mode."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kvagents.wago.protocol import (
    MAX_ROWS,
    Card,
    Channel,
    Parser,
    ProtocolError,
    Reply,
    Signal,
    Timer,
    parse_cards,
    parse_timers,
    seconds,
)
from kvagents.wago.simulated.daemon import CARDS, Daemon

BUS = ["2: digital output:750-5xx 16 => 00000 00000 00000 0", "1: digital input:750-4xx 8 <= 00000 000"]
SESSION: list[tuple[str | float, list[str]]] = [
    ("Dp", ["=Reporting bus data", *BUS, "."]),
    ("i 1 2", ["+0"]),
    ("I 2 4", ["+0"]),
    ("i 9 1", ["?error: No such device"]),
    ("s 2 4", ["+Set."]),
    ("s 2 4 0.3", ["?already set"]),
    ("c 2 4", ["+Cleared."]),
    ("s 2 4 0.3", ["!+1 Set, monitor started."]),
    (1.0, ["!1 TRIGGER", "!-1 Deleted."]),
    ("s 2 5 0.2 0.1", ["!+2 Set, monitor started."]),
    (1.403, []),
    ("m", ["=Monitors:", "2 PWM, on: 2:5 0.097", "."]),
    ("m- 2", ["!-2 Deleted.", "+Monitor 2 deleted."]),
    ("m+ 1 3 *", ["!+3 monitor created"]),
    ("Ds", ["+OK"]),
    ("d", ["+3 seconds per loop."]),
    (2.9, []),
    (3.0, ["!3 H"]),
    ("m# 1 3 * 0.2", ["!+4 monitor created"]),
    ("Dc", ["+OK"]),
    ("dc", ["!3 L", "!4 1", "+0.000 sec"]),
    (4.0, ["!4 1"]),
    ("d 0.02", ["+Loop timer changed."]),
    ("Da 0.2", ["!+5 monitor created"]),
    (4.5, ["!5 PING 1", "!5 PING 2"]),
]
"""A command or the time, and the lines that follow it."""


def test_the_simulator_follows_the_session():
    daemon, lines = Daemon(CARDS[:2]), list[str]()
    for step, expected in SESSION:
        if isinstance(step, str):
            daemon.execute(lines.append, step)
        else:
            daemon.advance(step)
        assert lines == expected, step
        lines.clear()


@given(
    st.lists(
        st.tuples(
            st.sampled_from(
                [
                    "",
                    *[
                        "i",
                        "I",
                        "s",
                        "c",
                        "m",
                        "m+",
                        "m#",
                        "m-",
                        "m?",
                        "d",
                        "dc",
                        "D",
                        "Dp",
                        "Da",
                        "Ds",
                        "Dc",
                        "DS",
                        "DI",
                        "DR",
                        "x",
                    ],
                ]
            ),
            st.lists(st.sampled_from(["1", "2", "0", "-1", "0.5", "nan", "*", "+"]), max_size=4),
        )
    )
)
def test_every_command_gets_exactly_one_reply(commands: list[tuple[str, list[str]]]):
    daemon, parser, messages = Daemon(), Parser(), list[object]()
    for number, (verb, words) in enumerate(commands, 1):
        daemon.execute(lambda line: messages.append(parser.feed(line)), " ".join([verb, *words]))
        daemon.advance(number)
        assert sum(isinstance(message, Reply) for message in messages) == number


def test_replies_are_told_from_signals():
    lines = ["* note", "!+3 made", "!3 H", "=Title", "+row", "..dot", ".", "!-3 Deleted.", "?no"]
    assert list(filter(None, map(Parser().feed, lines))) == [
        Reply("made", monitor=3),
        Signal(3, "H"),
        Reply("Title", rows=("+row", ".dot")),
        Signal(3, "Deleted.", is_last=True),
        Reply("no", ok=False),
    ]


def test_an_endless_block_is_refused():
    with pytest.raises(ProtocolError, match="more than"):
        list(map(Parser().feed, ["="] * (MAX_ROWS + 2)))


def test_discovery_keeps_analogue_and_unknown_cards():
    rows = ["4: unknown device:750-650 0", "3: analog input:750-455 4 16 <= 1001 0 17 0", "   more fields"]
    rows += ["2: digital output:750-5xx 2", "1: digital input:750-4xx 6 <= 1?000 1"]
    assert list(parse_cards(rows).values()) == [
        Card(1, "digital input", "750-4xx", 6, "input", (True, None, False, False, False, True)),
        Card(2, "digital output", "750-5xx", 2, "output"),
        Card(3, "analog input", "750-455", 4),
        Card(4, "unknown device", "750-650", 0),
    ]


def test_timers_are_found_among_monitors():
    rows = ["9 keepalive: 0:0 -", "8 count changes h: 1:3 7", "7 PWM, off: 2:15 0.097", "6 timed set: 2:4 1.000"]
    assert parse_timers(rows) == [Timer(7, Channel(2, 15), True), Timer(6, Channel(2, 4), False)]


def test_a_tiny_time_does_not_become_forever():
    assert seconds(1e-9) == "0.001"
