"""Stories of rules that are edited or stopped while they run.

Each has its wires, its rules, its steps, and all the values that each output must have been sent.
"""

from __future__ import annotations

import json
from typing import Any, NamedTuple

from tests.houses.recipe_stories import RULES

HEAT = {"while": "temp < 20", "until": "temp > 22", "do": {"plug": True}, "else": {"plug": False}}
OTHER_PLUG = {"do": {"other": True}, "else": {"other": False}}
AIRING = {"while": "open", "do": {"goal": 12}, "else": {"restore": "goal"}}
STORM = {"level": "safety", "while": "temp < 20", "until": "temp > 22", "do": {"plug": True}}
WATER = {"when": "go", "do": [{"plug": True}, "5 min", {"plug": False}]}
ZONES = {"when": "go", "do": [{"plug": True}, "2 min", {"plug": False, "other": True}, "2 min", {"other": False}]}
CAR = {"while": "temp > 30", "do": {"home.gate.position": 0}}
QUESTION = {"event": {"home.notify": {"message": "On?", "actions": ["Do"]}}}
ASK = {"when": "go", "do": [QUESTION, "5 min or until answered", {"if": "answered", "then": {"plug": True}}]}
BRANCH = {"while": "open", "do": {"if": "temp < 20", "then": {"goal": 7}, "else": {"goal": 12}}}
HEATING = ["turn home.temp 19", "turn home.temp 21"]
WARM = "turn home.temp 26"
GO = "send home.go 1"
OPEN = "turn home.open true"
SHUT = "turn home.open false"
STOP = "stop RULES"
START = "start RULES"
QUIET = "expect no errors"
WIRES = {
    "temp": "sensor home.temp on bus",
    "open": "contact home.open on bus",
    "plug": "relay home.plug on bus",
    "other": "relay home.other on bus",
    "goal": "setpoint home.goal on bus {unit: °C}",
    "spare": "setpoint home.spare on bus {unit: °C}",
    "chime": "action home.chime on bus",
    "gate.position": "door home.gate.position on bus",
    "yard_gate": "pulse home.yard_gate on bus",
    "lock": "relay home.lock on bus {kind: lock}",
    "valve": "relay home.valve on bus {fail_safe: false, renew_within: 360}",
}


class Story(NamedTuple):
    rules: dict[str, Any]
    steps: list[str]
    writes: dict[str, list[Any]]


def text_of(rule: dict[str, Any]) -> str:
    return json.dumps({"in": "home"} | rule)


def edit(rule: dict[str, Any], to: str = "a", of: str = "a") -> str:
    return f"rename {of} to {to} {text_of(rule)}"


def error(code: str, rule: str = "a") -> str:
    return f"expect error {code} at rules.house.{rule}"


def water(length: str, output: str = "plug") -> dict[str, Any]:
    return WATER | {"do": [{output: True}, length, {output: False}]}


ON_AND_OFF = {"plug": [True, False]}
BOTH = {"plug": [True, False], "other": [True, False]}
RENAME = "rename a to b"
STORIES = {
    "a renamed thermostat goes on": Story({"a": HEAT}, [*HEATING, RENAME, WARM, QUIET], ON_AND_OFF),
    "renamed with a new limit": Story(
        {"a": HEAT}, [*HEATING, edit(HEAT | {"until": "temp > 23"}, "b"), WARM], ON_AND_OFF
    ),
    "renamed with a new plug": Story({"a": HEAT}, [*HEATING, edit(HEAT | OTHER_PLUG, "b"), WARM], BOTH),
    "renamed in two writes": Story(
        {"a": HEAT},
        [*HEATING, f"delete agent.rules.house.a\nentry agent.rules.house.b {text_of(HEAT)}", WARM],
        ON_AND_OFF,
    ),
    "renamed and broken": Story(
        {"a": HEAT},
        [*HEATING, edit(HEAT | {"until": "temp >"}, "b"), error("config", "b"), edit(HEAT, "b", "b"), WARM, QUIET],
        {"plug": [True, False, True, False]},
    ),
    "names swapped": Story(
        {"a": HEAT, "b": AIRING},
        [*HEATING, STOP, edit(AIRING), edit(HEAT, "b", "b"), START, "expect real home.plug = true", WARM],
        ON_AND_OFF | {"goal": []},
    ),
    "a crash during the edit": Story(
        {"a": HEAT}, [*HEATING, f"{edit(HEAT | OTHER_PLUG, 'b')}\nkill RULES", START, WARM], BOTH
    ),
    "a renamed loan is given back": Story(
        {"a": AIRING}, ["set home.goal 21", OPEN, RENAME, SHUT], {"goal": [21, 12, 21]}
    ),
    "a loan moves to another thermostat": Story(
        {"a": AIRING},
        [
            "set home.goal 21",
            "set home.spare 19",
            OPEN,
            edit(AIRING | {"do": {"spare": 12}, "else": {"restore": "spare"}}),
            SHUT,
        ],
        {"goal": [21, 12, 21], "spare": [19, 12, 19]},
    ),
    "a loan gets another value": Story(
        {"a": AIRING}, ["set home.goal 21", OPEN, edit(AIRING | {"do": {"goal": 8}}), SHUT], {"goal": [21, 12, 8, 21]}
    ),
    "a manual change stays": Story(
        {"a": AIRING},
        [OPEN, "set home.goal 25", edit(AIRING | {"do": {"goal": 8}}), "expect real home.goal = 25"],
        {"goal": [12, 25]},
    ),
    "another rule inherits a dropped output": Story(
        {"a": AIRING | {"rank": 1, "else": {"goal": 21}}, "night": {"while": "temp < 20", "do": {"goal": 17}}},
        [OPEN, "turn home.temp 19", edit({"while": "open", "do": {"spare": 12}})],
        {"goal": [12, 17], "spare": [12]},
    ),
    "a computed else ends a dropped output": Story(
        {"a": AIRING | {"else": {"goal": {"expr": "temp - 5"}}}},
        [OPEN, WARM, edit({"while": "open", "do": {"spare": 12}})],
        {"goal": [12, 21]},
    ),
    "a delayed else ends a dropped output": Story(
        {"a": HEAT | {"else": ["5 min", {"plug": False}]}}, [*HEATING, WARM, edit(HEAT | OTHER_PLUG)], ON_AND_OFF
    ),
    "a state becomes a trigger": Story(
        {"a": HEAT}, [*HEATING, edit(water("1 min", "other"))], ON_AND_OFF | {"other": []}
    ),
    "a branch keeps its case": Story(
        {"a": BRANCH},
        [OPEN, "turn home.temp 19", edit(BRANCH | {"do": BRANCH["do"] | {"else": {"goal": 14}}})],
        {"goal": [12, 14]},
    ),
    "a new branch is decided": Story({"a": AIRING}, [OPEN, "turn home.temp 19", edit(BRANCH)], {"goal": [12, 7]}),
    "a week sets its new thermostat": Story(
        {"a": {"when": "week", "do": {"goal": {"expr": "value"}}}},
        ["set home.week daily 06:00 21", RENAME, edit({"when": "week", "do": {"spare": {"expr": "value"}}}, "b", "b")],
        {"goal": [21], "spare": [21]},
    ),
    "edited in a pause": Story(
        {"a": HEAT},
        [
            *HEATING,
            edit(HEAT | OTHER_PLUG | {"paused": "2027-03-01T12:03:00Z"}),
            "expect 0 writes to home.other",
            "run 3 min",
            WARM,
        ],
        BOTH,
    ),
    "edited without its sensor": Story(
        {"a": HEAT},
        [
            *HEATING,
            "bus garbles",
            "run 2 min",
            edit(HEAT | OTHER_PLUG, "b"),
            "expect 0 writes to home.other",
            "mend",
            WARM,
        ],
        BOTH,
    ),
    "edited in a trial": Story(
        {"a": HEAT},
        ["trial starts", *HEATING, edit(HEAT | OTHER_PLUG, "b"), "expect 0 writes to home.other", "trial ends", WARM],
        {"plug": [], "other": [True, False]},
    ),
    "a question stays open": Story(
        {"a": ASK}, [GO, edit(ASK | {"rank": 1}, "b"), "answer Do"], {"plug": [True], "notify": ["On?"]}
    ),
    "no press and no message is replayed": Story(
        {"a": {"while": "open", "do": {"chime": True, "goal": 7, "event": {"home.notify": "Open"}}}},
        [OPEN, edit({"while": "open", "do": {"chime": True, "goal": 8, "event": {"home.notify": "It is open"}}})],
        {"chime": [True], "goal": [7, 8], "notify": ["Open"]},
    ),
    "a renamed safety rule holds on": Story(
        {"a": STORM}, [*HEATING, RENAME, "set home.plug false", "expect real home.plug = true", WARM, QUIET], ON_AND_OFF
    ),
    "a renamed safety rule can be deleted": Story(
        {"a": STORM}, [*HEATING, RENAME, "delete agent.rules.house.b"], ON_AND_OFF
    ),
    "a safety rule gets another plug": Story(
        {"a": STORM}, [*HEATING, edit(STORM | {"do": {"other": True}}), WARM, QUIET], BOTH
    ),
    "a safety rule pulses once": Story(
        {"a": STORM | {"do": {"yard_gate": True}}},
        [*HEATING, edit(STORM | {"do": {"yard_gate": True}, "rank": 1}, "b")],
        {"yard_gate": [True]},
    ),
    "an edited threshold moves no gate": Story(
        {"a": CAR}, [edit(CAR | {"while": "temp > 10"}), error("not_moved")], {"gate.position": []}
    ),
    "an edited rule moves the gate for the next car": Story(
        {"a": CAR}, [edit(CAR | {"while": "temp > 25"}), WARM, QUIET], {"gate.position": [0]}
    ),
    "an edited safety rule moves the gate": Story(
        {"a": CAR | {"level": "safety"}},
        [edit(CAR | {"level": "safety", "while": "temp > 10"})],
        {"gate.position": [0]},
    ),
    "an edited helper moves no gate": Story(
        {"a": {"compute": {"near": "temp > 30"}}, "car": CAR | {"while": "near"}},
        [edit({"compute": {"near": "temp > 10"}}), error("not_moved", "car")],
        {"gate.position": []},
    ),
    "a shortened for unlocks nothing": Story(
        {"a": {"while": "open", "for": "5 min", "do": {"lock": False}}},
        ["turn home.lock true", OPEN, edit({"while": "open", "for": "1 s", "do": {"lock": False}}), error("not_moved")],
        {"lock": []},
    ),
    "a withheld pulse is reported": Story(
        {"a": CAR | {"do": {"yard_gate": True}}},
        [edit({"while": "temp > 10", "do": {"yard_gate": True}}), error("not_moved")],
        {"yard_gate": []},
    ),
    "a withheld pulse with its release is reported": Story(
        {"a": CAR | {"do": [{"yard_gate": True}, "1 s", {"yard_gate": False}]}},
        [edit({"while": "temp > 10", "do": [{"yard_gate": True}, "1 s", {"yard_gate": False}]}), error("not_moved")],
        {},
    ),
    "a dropped door is reported": Story(
        {"a": CAR | {"while": "open", "else": {"home.gate.position": 100}}},
        [OPEN, edit({"while": "open", "do": {"plug": True}}), error("left", "left.home.gate.position")],
        {"gate.position": [0], "plug": [True]},
    ),
    "a dropped door that has not moved needs no error": Story(
        {"a": CAR | {"else": {"home.gate.position": 100}}},
        [
            edit(CAR | {"while": "temp > 10", "else": {"home.gate.position": 100}}),
            error("not_moved"),
            edit({"while": "temp > 10", "do": {"plug": True}}),
            QUIET,
        ],
        {"gate.position": [], "plug": [True]},
    ),
    "a delay keeps its beginning": Story(
        {"a": WATER},
        [GO, "run 60 s", edit(water("2 min")), "expect real home.plug = true", "run 40 s"],
        ON_AND_OFF,
    ),
    "an edge keeps its beginning": Story(
        {"a": {"when": [{"becomes": "open", "for": "5 min"}], "do": {"plug": True}}},
        [OPEN, "run 60 s", edit({"when": [{"becomes": "open", "for": "2 min"}], "do": {"plug": True}}), "run 40 s"],
        {"plug": [True]},
    ),
    "a zone is added": Story(
        {"a": water("2 min")}, [GO, edit(ZONES), "expect real home.plug = true", "run 4 min", QUIET], BOTH
    ),
    "a finished zone is removed": Story(
        {"a": ZONES},
        [GO, "run 2 min", edit(water("2 min", "other")), "expect real home.other = true", "run 2 min"],
        BOTH,
    ),
    "a stop pauses the watering": Story(
        {"a": WATER}, [GO, STOP, "run 2 min", START, "run 3 min", QUIET], {"plug": [True, False, True, False]}
    ),
    "a stop across two zones": Story(
        {"a": ZONES | {"late": "10 s"}},
        [GO, STOP, "run 150 s", START, "expect real home.other = true", "expect real home.plug = false", "run 1 min"],
        {"other": [True, False]},
    ),
    "off during the stop stays": Story(
        {"a": WATER}, [GO, STOP, "set home.plug false", START], {"plug": [True, False, False]}
    ),
    "off before the stop stays": Story(
        {"a": WATER}, [GO, "turn home.plug false", STOP, START, "expect real home.plug = false"], {}
    ),
    "an overdue off wins": Story(
        {"a": WATER, "off": {"at": "12:02", "do": {"plug": False}}},
        [GO, STOP, "run 2 min", START],
        {"plug": [True, False, False]},
    ),
    "a long stop is reported": Story(
        {"a": water("20 min")}, [GO, STOP, "run 11 min", START, error("missed")], {"plug": [True, False, True]}
    ),
    "a disabled run does not go on": Story(
        {"a": WATER}, [GO, edit(WATER | {"enabled": False}), edit(WATER)], ON_AND_OFF
    ),
    "deleted after a crash": Story({"a": WATER}, [GO, "kill RULES", "delete agent.rules.house.a", START], ON_AND_OFF),
    "a run goes on when its sensor is back": Story(
        {"a": {"while": "temp < 20", "do": WATER["do"]}},
        ["turn home.temp 19", "bus garbles", "run 2 min", "mend", "run 3 min"],
        {"plug": [True, False, True, False]},
    ),
    "a lost off shuts a guarded valve at its return": Story(
        {"a": water("1 min", "valve")}, [GO, "cut bus", "run 3 min", "heal", "run 30 s"], {"valve": [True, False]}
    ),
    "a lost command renews nothing": Story(
        {"a": HEAT},
        ["set home.valve true", "cut bus", "run 4 min", "set home.valve true", "run 2 min", "heal", "run 30 s"],
        {"valve": [True, False]},
    ),
    "the thermostat recovers from its wall switch": Story(
        {name: RULES[name] | {"in": "home", "use": {"valve": "home.plug"}} for name in ("bath", "warm")},
        [
            "set home.goal 21",
            "turn home.plug true",
            "run 10 min",
            "turn home.temp 4",
            "turn home.plug false",
            "run 10 min",
        ],
        {"plug": [False, True, True]},
    ),
    "nobody leaves twice": Story(
        {
            "a": RULES["away"] | {"use": {"anyone": "home.open"}},
            "b": {"when": "away", "if": "value", "do": {"plug": False}},
        },
        ["set home.away false", "run 10 min", "cut bus", "run 3 min", "heal", "run 1 min"],
        {"plug": [False]},
    ),
}
