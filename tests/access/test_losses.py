"""What people are said to have lost is what a secured node refuses them, and each remedy works."""

from __future__ import annotations

import json
import shlex
from unittest.mock import patch

import pytest

from kvnode.cli.trust.admin import load_admin, now_us
from kvnode.client import Refused
from kvnode.security.statements import GRANT, USER
from tests.access.household import Household, running_household
from tests.support.nodes import wait_for

pytestmark = pytest.mark.integration

MORE = """
zone: UTC
values:
  home.away: {kind: switch, initial: false}
  home.mode: {kind: choice, options: [day, party], initial: day}
  home.weeks.warm: {kind: week, initial: {daily: {"00:00": false}}}
rules:
  warm: {while: home.weeks.warm, do: {home.attic.heater: true}}
  leave: {when: home.away, if: value, do: {home.hall.lock: true, home.hall.lamp: false, home.attic.heater: false}}
  party: {when: home.mode, if: value == 'party', do: {home.hall.lamp: true, home.attic.heater: true}}
"""
USES = {
    "use home.scenes.lamp": ("home.scenes.lamp", True),
    "use home.scenes.lock": ("home.scenes.lock", True),
    "use home.scenes.heater": ("home.scenes.heater", True),
    "use home.scenes.night": ("home.scenes.night", True),
    "use home.weeks.warm": ("home.weeks.warm", {"daily": {"00:00": False}}),
    "use home.both": ("home.both", False),
    "set home.away to true": ("home.away", True),
    "set home.away to false": ("home.away", False),
    "set home.mode to party": ("home.mode", "party"),
    "set home.mode to day": ("home.mode", "day"),
}


@pytest.fixture(scope="module")
def running():
    with running_household() as household:
        household.house.write(MORE, "more.yaml")
        household.house.apply()
        household.house.until("@.status.agent.rules.house", lambda status: "home.mode" in str(status.get("effects")))
        yield household


@pytest.fixture
def home(running: Household):
    running.reset()
    running.invite("eva")
    return running


def bar(home: Household, path: str) -> str:
    home.kv("revoke family write")
    return home.kv(f"grant family write 'home.#' --except {path}").err


def losses(home: Household, name: str) -> dict[str, str]:
    (row,) = (row for row in json.loads(home.kv("user list --format json").out) if row["user"] == name)
    return {loss["what"].removeprefix("cannot ").partition(",")[0]: loss["remedy"] for loss in row["cannot"]}


def follow(home: Household, remedy: str) -> None:
    home.kv(remedy.partition(": kv ")[2])


def refused(home: Household, name: str) -> set[str]:
    """Try each control."""
    actions = set()
    with home.client(name) as client:
        for action, (path, value) in USES.items():
            try:
                client.command(path, value)
            except Refused as error:
                assert error.code == "denied"
                actions.add(action)
    return actions


def named(home: Household, name: str) -> set[str]:
    return losses(home, name).keys() & USES.keys()


def test_an_exception_names_the_controls_that_it_disables(home):
    assert losses(home, "eva") == {}
    said = bar(home, "home.attic")
    loss = "eva cannot set home.away to true, since it sets home.attic.heater (barred by an exception)"
    remedy = "take home.attic.heater out of the rule leave, or allow it: kv grant family write home.attic.heater"
    line = f"{loss}; to mend that, {remedy}"
    assert line in said
    assert line in home.kv("web invite eva").err
    assert line in home.kv("user add eva --group family").err
    assert line in home.kv("user list").out
    assert line in home.kv("may eva write home.away", code=1).out
    assert f"warning  security: {loss}\n         {remedy}" in home.kv("doctor", code=1).out
    home.house.log_in()
    assert line in home.house.page("POST", "invitations", {"user": "eva", "url": "https://home.example/"})["warnings"]
    home.invite("eva")
    lost = {"set home.away to true", "set home.mode to party", "use home.scenes.heater", "use home.both"}
    lost.add("use home.weeks.warm")
    assert named(home, "eva") == refused(home, "eva") == lost
    assert "use home.weeks.heater" not in losses(home, "eva"), "nothing follows that week"
    follow(home, remedy)
    assert named(home, "eva") == refused(home, "eva") == set()
    assert "home.away" not in bar(home, "home.attic --except home.away")


def test_a_loss_that_was_meant_is_not_a_problem(home):
    bar(home, "home.hall.lock")
    assert named(home, "eva") == refused(home, "eva") == {"use home.scenes.lock"}
    assert "answer Open to the question of the rule bell" in losses(home, "eva")
    assert "info     security: eva cannot use home.scenes.lock" in home.kv("doctor", code=None).out
    assert "warning  security: eva" not in home.kv("doctor", code=None).out


def test_a_scene_that_opens_a_door_needs_a_grant_by_name(home):
    home.add("tina")
    home.kv("grant tina read 'home.#'")
    assert "an entrance on which they have no right" in home.kv("grant tina write 'home.scenes.#'").err
    ((action, remedy),) = losses(home, "tina").items()
    assert action in refused(home, "tina")
    assert remedy.endswith("kv grant tina write home.scenes.lock")
    follow(home, remedy)
    assert action not in refused(home, "tina")


def test_a_grant_of_an_older_version(home):
    sign(home, GRANT, "family", {"rules": [[["home.#"], [], "read"], [["home.#"], ["home.hall.lamp.#"], "write"]]})
    assert "eva cannot set home.away to true" in home.kv("doctor", code=1).out
    assert named(home, "eva") == refused(home, "eva")
    assert not home.by_python("eva", "home.attic.heater", False)
    follow(home, losses(home, "eva")["set home.attic.heater"])
    assert home.by_python("eva", "home.attic.heater", False)


def test_an_edit_names_what_it_takes_and_can_give_it_back(home):
    bar(home, "home.attic.plug")
    assert "set home.away to true" not in losses(home, "eva")
    warning = "with this change, eva cannot set home.away to true, since it sets home.attic.plug"
    home.house.write(MORE.replace("home.attic.heater: false", "home.attic.plug: false"), "more.yaml")
    said = home.kv("plan .", code=1).err
    assert warning in said
    assert "home.scenes.plug" not in said, "that loss is not new"
    home.house.apply()
    wait_for(lambda: "set home.away to true" in losses(home, "eva"), "the loss")
    assert named(home, "eva") == refused(home, "eva") == {"set home.away to true"}
    home.house.write(MORE, "more.yaml")
    home.house.apply()
    wait_for(lambda: not refused(home, "eva"), "the mended rule")
    rule = shlex.quote(json.dumps({"when": "home.away", "if": "value", "do": {"home.attic.plug": False}}))
    assert warning in home.kv(f"set agent.rules.house.plug_off {rule}").err
    home.kv("delete agent.rules.house.plug_off")
    wait_for(lambda: not refused(home, "eva"), "the deleted rule")


def test_a_child_without_entrances(home):
    home.kv("grant children write 'mqtt.#'")
    said = home.kv("web invite mia --child --no-entrances").err
    assert "mia cannot use home.scenes.lock, since it sets home.hall.lock (an entrance, which they may not" in said
    assert "mia may still open home.hall.lock, through its MQTT topics" in said
    assert "the limits of mia do not apply to channel notify.house.chat" in said
    answer = home.may("mia", "write", "home.hall.lock")
    assert "kv revoke children write 'mqtt.#'" in answer
    assert "do not apply to channel notify.house.chat" in answer
    home.follow_advice(said)
    assert "may still open" not in home.kv("web invite mia").err
    home.invite("mia")
    assert named(home, "mia") == refused(home, "mia") == {"use home.scenes.lock"}
    assert "kv grant" not in losses(home, "mia")["use home.scenes.lock"], "no grant would help"


def test_a_guest_with_a_key_stays_longer(home):
    home.invite("tom", "--room Hall --until 1d")
    assert not home.by_python("tom", "home.scenes.lock", True)
    follow(home, losses(home, "tom")["use home.scenes.lock"])
    assert home.by_python("tom", "home.scenes.lock", True)
    first = home.owner.trust.rights("tom").visit
    assert "tom may still write home.hall.lock" in home.kv("web invite tom --room Hall --until 3d").err
    assert home.owner.trust.rights("tom").visit.until_s > first.until_s
    assert home.by_python("tom", "home.hall.lock", True)
    home.kv("revoke tom")
    assert "may still" not in home.kv("web invite tom --room Hall --until 4d").err
    home.kv("grant tom write home.hall.lock")
    sign(home, USER, "tom", {"groups": [], "guest": {"rooms": ["Hall"], "until": 1}})
    assert "and with it the rights to write home.hall.lock" in home.kv("web invite tom --room Hall --until 1d").err
    assert not home.owner.trust.rights("tom").rules


def test_a_user_with_grants_does_not_become_a_guest(home):
    home.add("tina", "--group music")
    home.kv("grant tina write home.hall.lock")
    said = home.kv("web invite tina --room Attic --until 1d", code=2).err
    for command in said.partition("end them: ")[2].split(" && "):
        home.kv(command.removeprefix("kv "))
    home.invite("tina", "--room Attic --until 1d")
    assert not home.by_python("tina", "home.hall.lock", True)


def sign(home: Household, kind: str, name: str, value: dict) -> None:
    """Store a statement that no command of this version makes."""
    with patch.dict("os.environ", home.house.env):
        admin = load_admin()
    statements = [admin.trust.sign(admin.key, kind, name, one, now_us()) for one in (None, value)]
    admin.save()
    assert home.owner.trust.put(statements) == []
