"""The table of docs/explanation/outages.md is what a house does, and the laws accept that."""

from __future__ import annotations

import json
from pathlib import Path
from typing import NamedTuple

import pytest

from kvhouse.testing import play
from kvhouse.testing.journal import Journal

PAGE = Path(__file__).parents[2] / "docs/explanation/outages.md"
DUE_S = 60
"""The condition becomes true at this time, and the timed rules are due."""
HOUSE = """
    hosts {hosts}
    router
    address
    device bus mqtt on pi
    device box modbus on pi
    contact home.night on box
    relay home.lamp on bus
    door home.garage on bus
    action home.feeder on {feeder}
    action home.opener on bus
    entry @.about.home.opener {{entrance: true}}
    entry home.danger false
    agent rules house on {hosts}
"""
VALUES = {"home.lamp": True, "home.garage": 0, "home.feeder": True, "home.opener": True}
BLOCKED = {"home.lamp": False, "home.garage": 100}
WHILE = {"while": "home.night"}
AT = {"zone": "UTC", "at": "12:01"}


class Obstacle(NamedTuple):
    """The steps before and after the rules are due. A step with RULE is taken for each rule, whose text is TEXT."""

    before: str
    after: str
    hosts: str = "pi"
    feeder: str = "bus"

    @property
    def changes_rules(self) -> bool:
        return "agent.rules" in self.before or "RULE" in self.before


def outage(begin: str, end: str, *, before_s: int, after_s: int) -> Obstacle:
    return Obstacle(f"run until {DUE_S - before_s} s\n{begin}", f"run {after_s} s\n{end}")


def outages(after_s: int) -> list[Obstacle]:
    return [
        outage("stop rules/house", "start rules/house", before_s=30, after_s=after_s),
        outage("power off pi", "power on pi", before_s=30, after_s=after_s),
    ]


def offline(after_s: int) -> list[Obstacle]:
    return [outage("power off bus", "power on bus", before_s=40, after_s=after_s)]


def rival(strength: dict[str, object]) -> Obstacle:
    rule = json.dumps(strength | {"while": "home.danger", "do": BLOCKED})
    return Obstacle(f"entry agent.rules.house.rival {rule}\nset home.danger true", "run 20 s\nset home.danger false")


def holds(length: str) -> str:
    return "\n".join(f"hold {path} {json.dumps(value)} for {length}" for path, value in BLOCKED.items())


STANDBY = "agent mqtt bus on cellar\nagent modbus box on cellar\nrun until 59 s\nshut down pi"
OBSTACLES = {
    "a restart of the rules, or a takeover": [
        outage("stop rules/house", "start rules/house", before_s=10, after_s=10),
        Obstacle(STANDBY, "run 30 s", hosts="pi cellar", feeder="box"),  # a press for MQTT can vanish
    ],
    "a crash or a power cut of seconds": [
        outage("kill rules/house", "start rules/house", before_s=10, after_s=10),
        outage("power off pi", "power on pi", before_s=10, after_s=10),
    ],
    "an outage of a few minutes": outages(180),
    "an outage of over ten minutes": outages(700),
    "the device is offline for seconds": offline(15),
    "the device is offline for a few minutes": offline(180),
    "the device is offline for over ten minutes": offline(700),
    "the sensor is lost for minutes": [outage("cut box", "heal box", before_s=40, after_s=180)],
    "a hold, a safety rule or a higher rank": [
        Obstacle(holds("1 min"), "run 30 s"),
        rival({"level": "safety"}),
        rival({"rank": 1}),
    ],
    "the rule is paused for minutes": [Obstacle("change RULE {paused: '2027-03-01T12:04:00Z'}", "run 180 s")],
    "the rule had another text until now, or did not exist": [
        Obstacle("entry RULE OTHER", "run 10 s\nentry RULE TEXT"),
        Obstacle("delete RULE", "run 10 s\nentry RULE TEXT"),
    ],
}


def table() -> dict[str, list[str]]:
    text = PAGE.read_text(encoding="utf-8")
    lines = text[text.index("| in the way |") :].partition("\n\n")[0].splitlines()[2:]
    rows = ([cell.strip(" `*") for cell in line.split("|")[1:-1]] for line in lines)
    return {name: cells for name, *cells in rows}


def story(obstacle: Obstacle, rules: str, ending: str) -> str:
    house = HOUSE.format(hosts=obstacle.hosts, feeder=obstacle.feeder)
    due = f"run until {DUE_S} s\nturn home.night true"
    return "\n".join([house, rules, "run 16 s", obstacle.before, due, obstacle.after, "run 90 s", ending])


def run(obstacle: Obstacle, cause: dict[str, str]) -> Journal:
    """Play a house in which each output has a rule with this cause."""
    other = {"while": "home.danger"} if cause is WHILE else AT | {"at": "13:00"}

    def for_each_rule(steps: str) -> str:
        lines = []
        for step in steps.splitlines():
            for path, value in VALUES.items() if "RULE" in step else [("", None)]:
                line = step.replace("RULE", f"agent.rules.house.{path.removeprefix('home.')}")
                line = line.replace("TEXT", json.dumps(cause | {"do": {path: value}}))
                lines.append(line.replace("OTHER", json.dumps(other | {"do": {path: value}})))
        return "\n".join(lines)

    return play(for_each_rule(story(obstacle, "entry RULE TEXT", "look\ncheck assurances")))


def result(journal: Journal, path: str) -> str:
    writes = [write.value for write in journal.channels[path].writes if write.time >= DUE_S - 1]
    if VALUES[path] in writes:
        assert writes.count(VALUES[path]) == 1
        return "done"
    own_rule = f"rules.house.{path.removeprefix('home.')}"
    errors = {name: text for name, text in journal.looks[-1].errors.items() if name.startswith("rules.")}
    codes = {text.partition(":")[0] for name, text in errors.items() if name.startswith(own_rule) or path in text}
    return ", ".join(sorted(codes)) or "skipped"


CASES = [
    pytest.param(row, obstacle, id=f"{row}, {number}")
    for row, obstacles in OBSTACLES.items()
    for number, obstacle in enumerate(obstacles, 1)
]


def test_each_row_is_played() -> None:
    assert list(table()) == list(OBSTACLES)


@pytest.mark.slow
@pytest.mark.parametrize(("row", "obstacle"), CASES)
def test_a_house_does_what_the_table_says(row: str, obstacle: Obstacle) -> None:
    by_while = run(obstacle, WHILE)
    by_at = run(obstacle, AT)
    results = [
        result(by_while, "home.lamp"),
        result(by_at, "home.lamp"),
        result(by_while, "home.garage"),
        result(by_at, "home.garage"),
        result(by_at, "home.feeder"),
    ]
    cells = table()[row]
    assert [found if cell else "" for found, cell in zip(results, cells, strict=True)] == cells
    is_blocked = row.startswith("a hold")  # a button cannot be held
    for journal in () if is_blocked else (by_while, by_at):
        assert result(journal, "home.garage") == "done" or result(journal, "home.opener") != "done"


@pytest.mark.proof
@pytest.mark.parametrize(("row", "obstacle"), [case for case in CASES if not case.values[1].changes_rules])
def test_the_laws_accept_a_row(row: str, obstacle: Obstacle) -> None:
    rules = "rule home.lamp follows home.night\nrule home.garage closes while home.night"
    journal = play(story(obstacle, rules, "look\ncheck laws"))
    lamp, _, door, *_ = table()[row]
    assert [result(journal, "home.lamp"), result(journal, "home.garage")] == [lamp, door]


@pytest.mark.slow
def test_a_release_moves_no_door() -> None:
    release = Obstacle(holds("1 h"), "run 20 s\nrelease home.lamp\nrelease home.garage")
    for cause, door in ((WHILE, "not_moved"), (AT, "skipped")):
        journal = run(release, cause)
        assert [result(journal, "home.lamp"), result(journal, "home.garage")] == ["done", door]
