"""The rows for the agents' own commands: importing what other tools have saved, and listing it."""

from __future__ import annotations

import json
from datetime import UTC, datetime, timedelta
from typing import Final

from bench.features.commands import command
from bench.features.systems import House
from bench.features.trial import KVNODE, Group, Trial

STORED: Final = "stored"
"""The first word of the names that the listing rows share."""
ITEMS: Final = (10, 100, 1_000)


def _group_addresses(trial: Trial, word: str) -> str:
    """Generate ETS's export."""
    numbers = trial.random()
    lines = ['"Group name";"Address";"Central";"Unfiltered";"Description";"DatapointType";"Security"']
    for number in range(trial.count):
        what, datapoint = numbers.choice((("Light", "DPST-1-1"), ("Temperature", "DPST-9-1")))
        lines.append(f'"{word} {what} {number}";"1/{number // 256}/{number % 256}";"";"";"";"{datapoint}";"Auto"')
    return "\n".join(lines) + "\n"


def _registers(trial: Trial, word: str) -> str:
    """Generate the section ``modbus`` of Home Assistant."""
    numbers = trial.random()
    sensors = [
        {"name": f"{word} {number}", "address": number, "scale": numbers.choice((0.1, 1))}
        for number in range(trial.count)
    ]
    return json.dumps({"modbus": [{"name": word, "type": "tcp", "host": "127.0.0.1", "port": 502, "sensors": sensors}]})


def _rules(trial: Trial, word: str) -> str:
    numbers = trial.random()
    rules = {}
    for number in range(trial.count):
        condition = f"humidity > {numbers.randrange(50, 90)}"
        rules[f"{word}_{number}"] = {"in": f"{word}.room{number}", "while": condition, "do": {"fan": True}}
    return json.dumps(rules)


def _automations(trial: Trial, word: str) -> str:
    numbers = trial.random()
    automations = []
    for number in range(trial.count):
        trigger = {"trigger": "state", "entity_id": f"binary_sensor.{word}_{number}", "to": "on"}
        trigger["for"] = f"00:00:{numbers.randrange(1, 60):02}"
        action = {"action": "light.turn_on", "target": {"entity_id": f"light.{word}_{number}"}}
        automations.append({"alias": f"{word} {number}", "triggers": [trigger], "actions": [action]})
    return json.dumps(automations)


def _events(trial: Trial, word: str) -> str:
    """Generate a calendar of the next year, in which every tenth event repeats."""
    numbers = trial.random()
    lines = ["BEGIN:VCALENDAR", "VERSION:2.0", "PRODID:bench"]
    for number in range(trial.count):
        start = datetime.now(UTC) + timedelta(hours=numbers.randrange(2, 365 * 24) if number else 2)
        lines += ["BEGIN:VEVENT", f"UID:{word}{number}", f"SUMMARY:{word} {number}", f"DTSTART:{start:%Y%m%dT%H0000Z}"]
        if number % 10 == 0:
            lines.append("RRULE:FREQ=WEEKLY")
        lines += ["DURATION:PT1H", "END:VEVENT"]
    return "\r\n".join([*lines, "END:VCALENDAR", ""])


def _hosts(trial: Trial, word: str) -> str:
    """Generate a file like ``/etc/hosts``, with addresses that no other file has."""
    net = 0 if word == STORED else int(word.removeprefix("new")) % 255 + 1
    ends = trial.random().sample(range(1, 65_000), trial.count)
    return "".join(f"10.{net}.{end // 256}.{end % 256} {word}-{number}\n" for number, end in enumerate(ends))


def _with_calendar(trial: Trial) -> House:
    house = House(trial, zone="UTC", agents={"cal.house.family": {}})
    (trial.folder / STORED).write_text(_events(trial, STORED))
    house.run("cal", "import", "family", STORED)
    return house


def _with_inventory(trial: Trial) -> House:
    house = House(trial)
    (trial.folder / STORED).write_text(_hosts(trial, STORED))
    house.run("inv", "net", "add", "lan", "10.0.0.0/8")
    house.run("inv", "import", "hosts", STORED)
    return house


CONVERTING: Final = Group(
    "items",
    ITEMS,
    {KVNODE: House},
    (
        command("knx import", "{file} house --dry-run", given=_group_addresses, suffix="csv", prints="1/0/0"),
        command("modbus import", "{file}", given=_registers, suffix="yaml", prints="{new}"),
        command("rules import", "{file} --print", given=_automations, suffix="yaml", prints="{new}", note="converted"),
        command("rules import", "{file} --name {new}", given=_rules, suffix="yaml", prints="{new}"),
    ),
)
CALENDAR: Final = Group(
    "events",
    ITEMS,
    {KVNODE: _with_calendar},
    (
        command("cal list", "--days 366", prints=f"{STORED} 0"),
        command("cal alarms", prints="no alarms"),
        command("cal add", "family {new} now", prints="{new}"),
        command("cal import", "family {file}", given=_events, suffix="ics", prints="{count}"),
    ),
)
INVENTORY: Final = Group(
    "hosts",
    ITEMS,
    {KVNODE: _with_inventory},
    (
        command("inv list", prints=f"{STORED}-0"),
        command("inv show", f"{STORED}-0", prints=f"{STORED}-0"),
        command("inv check", prints=""),
        command("inv export", "hosts", prints=f"{STORED}-0"),
        command("inv net add", "{new} 2001:db8:{number}::/64", prints="{new}"),
        command("inv host add", "{new}", prints="{new}"),
        command("inv import", "hosts {file}", given=_hosts, prints=""),
    ),
)
