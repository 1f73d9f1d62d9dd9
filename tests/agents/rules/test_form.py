"""The editor's form of a rule: what it writes acts as chosen, and what it does not show is never damaged."""

from __future__ import annotations

from typing import Any

import msgspec
import pytest

from kvagents.rules.page import shapes
from kvagents.rules.page.checking import Draft, as_text
from kvagents.rules.page.shapes import Branch, Case, Change, Comparison, Condition, Form, Set
from kvagents.rules.page.writing import edited
from kvnode.core.path import Path
from kvnode.data.text import yaml_text
from tests.agents.rules.house import HOUSE, ROOT, House
from tests.agents.rules.test_examples import RULES

QUOTED = """it's "on" or off"""
ABOUT = {
    "home.lamp": {"kind": "light"},
    "home.door": {"kind": "open"},
    "home.temp": {"kind": "temperature"},
    "home.goal": {"kind": "setpoint"},
    "home.a-b": {"kind": "switch"},
    "home.bedroom.alarm": {"kind": "time_of_day"},
    "home.mode": {"kind": "choice", "options": ["eco", QUOTED]},
    **{f"home.{room}.{name}": {"kind": kind} for room in ("hall", "stairs", "landing", "office", "bedroom")
       for name, kind in (("lamp", "light"), ("motion", "motion"), ("window", "open"), ("lux", "illuminance"))},
}  # fmt: skip
DRAFT = Draft(ROOT / ("it",), {ROOT: HOUSE}, {Path.parse(f"@.about.{path}"): one for path, one in ABOUT.items()})
ON, OFF = Set("home.lamp", value=True), Set("home.lamp", value=False)


def form_of(entry: dict[str, Any]) -> Form:
    """The form as it comes back from a browser."""
    return msgspec.convert(msgspec.to_builtins(DRAFT.form(entry)), Form)


def written(form: Form) -> dict[str, Any]:
    entry = edited({}, Form(), form)
    assert edited({}, Form(), form_of(entry)).keys() <= entry.keys()
    assert "formula" not in str(msgspec.to_builtins(form_of(entry))), "the form cannot show what it has written"
    assert "'other'" not in str(msgspec.to_builtins(form_of(entry)))
    return entry


@pytest.mark.parametrize("name", RULES)
def test_a_recipe_of_the_manual_survives_the_editor(name: str) -> None:
    entry = RULES[name]
    assert next(yaml_text.load_all(as_text(entry))) == entry
    if "compute" in entry:  # the editor shows it as text
        assert DRAFT.form(entry) is None
        return
    assert edited(entry, form_of(entry), form_of(entry)) == entry

    def meaning(attributes: dict[str, Any]) -> Any:
        rule = DRAFT.check(attributes)[0].bindings[DRAFT.path]
        steps = [(step.wait_s, len(step.cases), [act.path for act in step.acts]) for step in rule.do + rule.otherwise]
        times = [time for _, time in rule.at], rule.during, rule.for_s, rule.linger_s
        return steps, times, set(rule.when.values()), rule.inputs.keys()

    others = {key: value for key, value in entry.items() if key not in edited({}, Form(), form_of(entry))}
    assert meaning(edited(others, Form(), form_of(entry))) == meaning(entry)


def test_an_edit_changes_only_its_attribute() -> None:
    steps = [{"lamp": "on", "goal": {"expr": "temp+1.0"}, "event": {"home.x": {"n": 2**60, "f": 1.0}}}, "1h 30min", {}]
    entry = {"in": "home", "when": "door", "if": "value and (temp*2 > 3 or lamp) and temp<20", "hands": 60, "do": steps}
    form = form_of(entry)
    form.only_if.tests[1].value = 18.5
    assert edited(entry, form_of(entry), form) == entry | {"if": "value and (temp*2 > 3 or lamp) and temp < 18.5"}
    form = form_of(entry)
    form.do[0].value = False
    assert repr(edited(entry, form_of(entry), form)) == repr(entry | {"do": [steps[0] | {"lamp": False}, "90 min", {}]})


def test_a_message_shows_values_and_can_be_urgent() -> None:
    values = {"Den": shapes.Inserted("home.temp"), "Odd": shapes.Inserted("home.a-b")}
    message = shapes.Message("[sic] [Den] °F, [Odd]", is_urgent=True, values=values)
    entry = written(Form(causes=[Change("home.door")], do=[message]))
    assert edited({}, Form(), form_of(entry))["do"] == entry["do"]
    home = House({"it": entry}, "01:00", ABOUT, door=False, temp=-5, **{"a-b": False})
    home.set("02:00", "home.door", True)
    assert home.log()[0].endswith("{'message': '[sic] 23 °F, false', 'priority': 'urgent'}")


@pytest.mark.parametrize("template", ["{{ round(temp) }} of {{ goal }}", "[temp] {{ temp }} at {{ %H:%M }}"])
def test_a_template_stays_when_its_message_becomes_urgent(template: str) -> None:
    entry = {"in": "home", "when": "door", "do": {"event": {"home.notify": {"template": template}}}}
    form = form_of(entry)
    form.do[0].is_urgent = True
    sent = edited(entry, form_of(entry), form)["do"]["event"]["home.notify"]
    assert sent == {"message": {"template": template}, "priority": "urgent"}


def test_each_cause_has_its_own_value() -> None:
    causes = [
        Change("home.door", "becomes", True),
        Change("home.mode", "becomes", QUOTED),
        Change("home.temp", "rises", 25),
        shapes.At(shapes.Time("09:00"), [3]),
        shapes.At(shapes.Time("09:30"), [0, 1, 2, 6]),
    ]
    entry = written(Form(causes=causes, do=[Set("home.lamp", "toggle")]))
    home = House({"it": entry}, "01:00", ABOUT, door=False, mode="eco", temp=20, lamp=False)
    for clock, path, value in [
        ("02:00", "home.door", True),
        ("03:00", "home.door", False),
        ("04:00", "home.mode", QUOTED),
        ("05:00", "home.mode", "eco"),
        ("06:00", "home.temp", 26),
        ("07:00", "home.temp", 27),
    ]:
        home.set(clock, path, value)
    home.until("10:00")
    assert [line[:5] for line in home.log()] == ["02:00", "04:00", "06:00", "09:00"]


def test_a_branch_takes_the_first_case_that_holds() -> None:
    night = Condition([shapes.Hours("22:00", "06:20"), shapes.Weekdays([3])])
    odd = Condition([Comparison("home.a-b", "==", True), Comparison("home.temp", "<", -2.5)], "or")
    branch = Branch([Case(night, [ON, shapes.Wait(90), OFF]), Case(odd, [shapes.Message("{{ odd }}")])], [OFF])
    entry = written(Form(causes=[Change("home.door")], do=[branch]))
    home = House({"it": entry}, "01:00", ABOUT, door=False, temp=20, **{"a-b": False})
    home.set("06:10", "home.door", True)
    home.set("06:20", "home.door", False)
    home.set("07:00", "home.a-b", True)
    home.set("08:00", "home.door", True)
    assert home.log() == [
        "06:10:00 home.lamp = True",
        "06:11:30 home.lamp = False",
        "06:20:00 home.lamp = False",
        "08:00:00 home.notify ! {{ odd }}",
    ]


def test_a_state_gives_back_what_it_has_borrowed() -> None:
    form = Form(
        is_state=True,
        state=Condition([Comparison("home.door", "==", True)]),
        spans=[shapes.Span(shapes.Time(sun="sunrise", minutes=-20), shapes.Time("12:00"), [3, 4])],
        for_s=30,
        do=[Set("home.goal", value=12)],
        otherwise=[Set("home.goal", "restore")],
    )
    home = House({"it": written(form)}, "08:00", ABOUT, door=False, goal=21)
    home.set("09:00", "home.door", True)
    home.until("13:00")
    assert home.log() == ["09:00:30 home.goal = 12", "12:00:00 home.goal = 21"]


def test_a_fall_within_a_time_acts_only_while_nobody_is_at_home() -> None:
    form = Form(causes=[shapes.Trend("home.temp", "falls", 2, 600)], only_if=Condition([shapes.People(False)]), do=[ON])
    entry = written(form)
    assert isinstance(form_of(entry).causes[0], shapes.Trend)
    home = House({"it": entry}, "01:00", ABOUT, temp=24, **{"people.eva": True})
    home.set("02:00", "home.temp", 21)
    home.set("03:00", "home.people.eva", False)
    for clock, degrees in (("04:00", 20), ("05:00", 19), ("05:05", 18)):
        home.set(clock, "home.temp", degrees)
    home.until("06:00")
    assert home.log() == ["05:05:00 home.lamp = True"]

    form.only_if = Condition()
    assert "use" not in edited(entry, form_of(entry), form)


def test_the_time_of_a_helper_repeats_until_a_condition_holds() -> None:
    before_the_alarm = shapes.At(shapes.Time(minutes=-20, path="home.bedroom.alarm", name="home.bedroom.alarm"), [3])
    is_open = Condition([Comparison("home.door", "==", True)])
    entry = written(Form(causes=[before_the_alarm], repeat_s=300, until=is_open, do=[shapes.Message("Up")]))
    assert form_of(entry).causes == [before_the_alarm]
    home = House({"it": entry}, "01:00", ABOUT, door=False, **{"bedroom.alarm": "07:00"})
    home.set("06:47", "home.door", True)
    home.until("08:00")
    assert [line[:5] for line in home.log()] == ["06:40", "06:45"]


def test_a_random_offset_and_a_question_are_written_as_in_the_manual() -> None:
    if_agreed = Branch([Case(Condition([shapes.Answer(QUOTED)]), [OFF])])
    steps = [shapes.Message("Off?", buttons=[QUOTED, "No"]), shapes.Wait(900, until_answered=True), if_agreed]
    entry = written(Form(causes=[shapes.At(shapes.Time("22:00"), [3])], random_s=600, do=steps))
    assert entry["random"] == "10 min"
    assert entry["do"] == [
        {"event": {"home.notify": {"message": "Off?", "actions": [QUOTED, "No"]}}},
        "15 min or until answered",
        {"if": f"answer == {QUOTED!r}", "then": {"home.lamp": False}},
    ]
    assert DRAFT.check(entry)[1] == []
