"""A house file means what it says, or its line is named."""

from __future__ import annotations

import pytest

from kvhouse.editing.renaming import Rename
from kvhouse.files.compiling import compile_house
from kvhouse.files.documents import parse
from kvhouse.files.errors import Invalid
from kvhouse.files.folder import merge
from kvhouse.planning.checks import check
from kvnode.core.path import Path

P = Path.parse
HOUSE = """\
zone: UTC
agents:
  modbus: {host: 127.0.0.1, interval: 10s}
values:
  home.shed.rain: {kind: switch}
  home.shed.plain: {}
  home.shed.mode: {kind: choice, options: [eco, comfort], initial: Eco}
  home.shed.temp: {kind: temperature, set: no, modbus: {register: 1, heartbeat: 5 minutes}}
  home.shed.pump: {kind: switch, set: yes, modbus: {register: 2, fail_safe: off, restore: on}}
rules:
  pump:
    in: home.shed
    while: ! rain
    for: 1h 30min
    do: {pump: on, mode: Comfort}
"""


def checked(text, foreign=None):
    return check(compile_house(merge({"house.yaml": text})), foreign)


def test_words_and_durations():
    found = checked(HOUSE)
    entries = found.house.entries
    assert found.warnings == []
    assert entries[P("agent.modbus.house")]["interval"] == 10
    assert entries[P("agent.modbus.house.home-shed-temp")]["heartbeat"] == 300
    assert entries[P("agent.modbus.house.home-shed-pump")]["restore"] is True
    assert entries[P("@.about.home.shed.mode")]["initial"] == "eco"
    assert [source.set for source in found.survey.points.values()] == [P("home.shed.pump.set"), None]
    lines = [
        line
        for root, kind in found.survey.kinds.items()
        for spec in found.survey.plans[root].plan.bindings.values()
        for line in kind.meaning(spec)
    ]
    assert lines == [
        "fail_safe = false",
        "while not home.shed.rain",
        "for 5400 s",
        "do: home.shed.pump = true",
        'do: home.shed.mode = "comfort"',
    ]


@pytest.mark.parametrize(
    ("old", "new", "message"),
    [
        ("pump: on", "pump: ture", 'line 15: pump: do: home.shed.pump: expected on or off, not "ture"'),
        ("fail_safe: off", "fail_safe: of", 'line 9: home.shed.pump: modbus: fail_safe: expected on or off, not "of"'),
        ("set: yes", "set: ture", "line 9: home.shed.pump: modbus: src: .*did you mean true"),
        ("initial: Eco", "initial: away", "line 7: home.shed.mode: initial: expected one of eco, comfort"),
        ("! rain", "!rain", "line 13: .* write not rain"),
        ("pump: on", "home.shed: off", "nothing provides home.shed; .* as in light in home.shed"),
        ("10s", "10 kW", "line 3: modbus: interval: expected seconds"),
    ],
)
def test_mistakes(old, new, message):
    with pytest.raises(Invalid, match=message):
        checked(HOUSE.replace(old, new))


@pytest.mark.parametrize("value", ["off", "temp + 1"])
def test_a_word_or_formula_for_a_value_without_a_kind_is_a_warning(value):
    (warning,) = checked(HOUSE.replace("pump: on", f"plain: {value}")).warnings
    assert f"home.shed.plain has no kind, so it gets the text '{value}'" in warning


def test_rules_of_two_agents_that_set_one_value_are_a_warning():
    other = "agents:\n  rules.other: {}\n"
    entry = "entries:\n  agent.rules.other.flood: {in: home.shed, while: rain, do: {pump: off}}\n"
    (warning,) = checked(HOUSE.replace("agents:\n", other) + entry).warnings
    assert "sets home.shed.pump too, and the last write wins" in warning


def test_a_message_with_braces_that_is_not_a_template_is_a_warning():
    (warning,) = checked(HOUSE.replace("pump: on", 'event: {home.say: "It is {{ temp }}"}')).warnings
    assert warning.endswith("to fill it in, write {template: ...}")


def test_the_mistake_of_an_entry_that_is_only_in_the_tree_blocks_nothing():
    (warning,) = checked(HOUSE, {P("agent.rules.house.old"): {"at": "07:00", "do": {"home.shed.rain": "of"}}}).warnings
    assert warning.startswith("agent.rules.house.old.do: home.shed.rain: expected on or off")


def test_paths_are_checked_below_automatic_adoption():
    adoption = 'entries:\n  agent.mqtt.house.adopt.zig: {adopt: "zig/#", dest: home}\n'
    text = HOUSE.replace("pump: on", "pupm: on, light in home: off") + adoption
    unmatched, misspelt = checked(text).warnings
    assert unmatched.endswith("light in home matches no value that can be set")
    assert misspelt.endswith("nothing provides home.shed.pupm so far; did you mean home.shed.pump?")


RULES = """\
rules:
  a:
    use: {cold: names temperature in ROOM where value < 17}
    while: ! ROOM.window and home.officer.x == 'home.office.text'  # a comment
    until: >
      ROOM.temp > 20
      or ROOM.window
    do:
      - {light in ROOM: off, ROOM.goal: {expr: "ROOM.temp + 1"}}
      - 5 min or until ROOM.window
      - {restore: [ROOM.lamp], event: {home.notify: {template: "home.office.text: {{ ROOM.temp }}"}}}
  b: {at: ROOM.alarm - 5 min, do: {event: {home.notify: home.office.text}}}
  c: {compute: {ROOM.sum: ROOM.a + ROOM.b}}
"""


def test_a_rename_follows_a_path_into_expressions_and_templates():
    before, after = (RULES.replace("ROOM", room) for room in ("home.office", "home.nursery"))
    rename = Rename(P("home.office"), P("home.nursery"))
    assert parse("", rename.file(before)) == parse("", after)
    assert "while: ! home.nursery.window and home.officer.x == 'home.office.text'  # a comment" in rename.file(before)
    for name, entry in parse("", before)[0]["rules"].items():
        assert rename.value(entry) == parse("", after)[0]["rules"][name]


@pytest.mark.parametrize(
    ("attributes", "message"),
    [
        ("kind: setpoint, min: 15, max: 25, initial: 30", "expected at most 25"),
        ("min: 15, step: 0.5, initial: 20.2", "expected steps of 0.5 from 15"),
        ("min: 5, max: 1", "it is below min"),
        ("step: 0", "expected a number above 0"),
        ("kind: switch, max: 3", "is not a number"),
        ("type: vavle", "did you mean valve?"),
        ("role: option", "expected one of control"),
    ],
)
def test_a_mistake_in_the_limits_or_the_type_of_a_value(attributes, message):
    with pytest.raises(Invalid) as raised:
        checked(f"values:\n  home.x: {{{attributes}}}\n")
    assert message in str(raised.value)


def test_a_rule_keeps_to_the_limits_of_a_helper():
    with pytest.raises(Invalid, match="expected at most 25"):
        checked("zone: UTC\nvalues: {home.goal: {max: 25}}\nrules: {warm: {at: '07:00', do: {home.goal: 30}}}")


def test_a_guess_from_a_name_is_shown_until_it_is_settled():
    text = HOUSE.replace("values:", "values:\n  home.yard.gate: {kind: switch, set: yes, modbus: {register: 3}%s}")
    assert list(checked(text % "").guesses()) == [P("home.yard.gate")]
    assert checked(text % ", type: door").guesses() == checked(text % ", type: switch, entrance: no").guesses() == {}
