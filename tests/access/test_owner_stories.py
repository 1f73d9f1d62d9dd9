"""What the owner of a real house is told about access, and what then happens at the devices."""

from __future__ import annotations

import gzip
import json
from datetime import UTC, datetime

import pytest

from kvnode.security.last_use import USED
from tests.access.household import Household, running_household
from tests.support.nodes import wait_for

pytestmark = pytest.mark.integration

BAR_FAMILY = "grant family write 'home.#' --except home.hall.lock"
OTHER_WAYS = {
    "@.homekit.house": {"private_key": "MARKED-homekit", "phones": {"A1-B2": {"key": "00", "is_admin": True}}},
    "@.mqtt.logins.cellar": {"names": ["tina", "tasmota"]},
    "agent.notify.house.tina_phone": {"ntfy": "http://127.0.0.1:9/MARKED-topic", "events": "home.for_tina"},
}
SECRETS = {
    "@.mqtt.passwords.house.users": "tina:$7$101$MARKED-hash",
    "@.logins.abc": {"user": "tina", "sealed": "MARKED-sealed"},
    "@.inbox.home.other.MARKED": {"message": "Open?"},
    "@.notify.other.phone": {"queue": [{"buttons": [["Open", "MARKED-button"]]}]},
    "agent.cal.other.bins": {"url": "http://127.0.0.1:9/MARKED.ics", "enabled": False},
    "agent.http.other.rain": {"url": "http://127.0.0.1:9/rain?appid=MARKED", "enabled": False},
    "mqtt.gateway.info": '{"network_key": "MARKED-zigbee"}',
}


@pytest.fixture(scope="module")
def running():
    with running_household() as household:
        yield household


@pytest.fixture
def home(running: Household):
    running.reset()
    yield running
    for path in OTHER_WAYS | SECRETS:
        running.kv(f"delete {path}", code=None)


def write(home: Household, entries: dict) -> None:
    for path, value in entries.items():
        home.owner.set(path, value)


def test_an_exception_is_announced_only_once_it_holds(home):
    home.invite("eva")
    home.add("tina")
    home.kv("grant tina write home.hall.lock")
    first = home.kv(BAR_FAMILY)
    assert first.out == "family may write home.#; the exception for home.hall.lock does not hold yet\n"
    assert "eva may still write home.hall.lock, by the group family's grant of home.#" in first.err
    assert "to end that: kv revoke tina write home.hall.lock" in first.err
    assert "exceptions do not apply to channel notify.house.chat" in first.err
    home.follow_advice(first.err)
    assert home.kv(BAR_FAMILY).out == "family may write home.#, but not home.hall.lock\n"
    home.kv("grant music write 'home.hall.#'")
    assert "by the group music's grant" in home.kv("user add eva --group family --group music").err
    assert "by configuring an agent" in home.kv("grant children write '#' --except home.hall.lock").err


def test_a_new_password_does_not_widen_home_assistants_narrowed_login(home):
    lock, heater = home.things["lock"], home.things["heater"]
    login = "mqtt login homeassistant --user hub --format json"
    for _ in range(2):
        assert "keeps its present rights" not in home.kv(login).err
        assert home.may("hub", "write", lock.path).startswith("yes")
    home.kv("revoke hub")
    home.kv("grant hub read 'home.#'")
    home.kv("grant hub write 'home.attic.#'")
    made = home.kv(login)
    home.tokens["hub"] = json.loads(made.out)["password"]
    assert not home.by_http("hub", lock.path, False)
    assert "hub keeps its present rights" in made.err
    moves = heater.moves
    assert home.by_http("hub", heater.path, True)
    home.settle(heater, moves + 1)


def test_a_barred_adult_locks_the_door_by_a_scene_but_opens_it_in_no_way(home):
    lock = home.things["lock"]
    home.invite("eva")
    home.follow_advice(home.kv(BAR_FAMILY).err)
    moves = lock.moves
    assert not home.by_http("eva", lock.path, False)
    assert not home.by_http("eva", "home.scenes.lock", True)
    assert not home.accepts("eva", lambda client: client.hold(lock.path, False, 60))
    message = home.ring()
    (question,) = (row.path for row in home.owner.tree("@.inbox") if "answer" not in row.value)
    assert home.ask("eva", "POST", f"answers/{question}", {"action": "Open"}).status_code == 403
    assert home.press(message, "Open", "eva") == "You may not give this answer."
    assert home.press(message, "Ignore", "eva") == "Ignore"
    home.settle(lock, moves)
    home.owner.command(lock.path, False)
    wait_for(lambda: not lock.is_at_rest, "the open door")
    assert home.by_http("eva", "home.scenes.night", True)
    wait_for(lambda: lock.is_at_rest, "the locked door")


@pytest.mark.parametrize("name", ["lamp", "heater", "plug"])
def test_a_grant_on_one_device_switches_it_without_showing_it(home, name):
    thing = home.things[name]
    home.add("tina")
    assert home.kv(f"grant tina write {thing.path}").err == ""
    home.update_broker()
    for client in (home.by_python, home.by_http, home.by_mqtt):
        moves = thing.moves + 1
        assert client("tina", thing.path, True)
        home.settle(thing, moves)
    assert home.by_mqtt("tina", f"{thing.path}.set", True)
    home.settle(thing, moves + 1)
    assert not home.accepts("tina", lambda client: client.get(thing.point))
    assert "tina still cannot set home.both" in home.kv("grant tina write home.both").err


def test_another_group_keeps_the_limits_of_a_guest_and_a_child(home):
    home.invite("tom", "--room Hall --until 2d")
    home.invite("mia", "--child --no-entrances")
    visit = home.owner.trust.rights("tom").visit
    assert "remains a guest" in home.kv("user add tom --group music").err
    assert "remains a child" in home.kv("user add mia --group family --group music").err
    assert home.owner.trust.rights("tom").visit == visit
    assert home.owner.trust.rights("mia").is_child
    assert "no longer a guest" in home.kv("user add tom --group family").err
    assert "no longer in music, children" in home.kv("user add mia --group family").err


def test_the_list_shows_rights_ends_uses_and_the_other_ways_in(home):
    write(home, OTHER_WAYS)
    home.invite("tom", "--room Hall --until 2d")
    home.invite("eva")
    began = str(datetime.now(UTC).date())

    def rows() -> dict:
        return {row["user"]: row for row in json.loads(home.kv("user list --format json").out) if "rights" in row}

    with home.client("eva"):
        wait_for(lambda: rows()["eva"]["used"], "the record of the login")
    dots = {row.path: row.dot for row in home.owner.tree(USED)}
    with home.mqtt("eva"), home.client("eva"), home.mqtt("tom"):
        wait_for(lambda: rows()["tom"]["used"], "the broker's record")
    assert all(dots.get(row.path, row.dot) == row.dot for row in home.owner.tree(USED)), "one write a day"
    assert began <= rows()["eva"]["used"]["phone"] <= str(datetime.now(UTC).date())
    text = " ".join(home.kv("user list").out.split())
    for line in ("family write home.#", "tom use the rooms Hall until", "MQTT login tasmota", "Apple Home A1-B2"):
        assert line in text
    assert "channel notify.house.chat - answers the questions at home.notify" in text
    assert "MARKED" not in text
    home.house.log_in()
    page = home.house.page("GET", "users")
    assert rows()["eva"] in page["rows"]
    assert {"tasmota", "A1-B2", "notify.house.chat"} <= {way["name"] for way in page["others"]}
    home.kv("user token eva phone")
    assert rows()["eva"]["used"] == {}


def test_a_removal_names_what_remains_and_ends_the_answers(home):
    write(home, OTHER_WAYS)
    home.invite("tina")
    home.kv(f"cluster invite shed --file {home.house.root}/shed")
    with home.client("tina") as tina:
        tina.hold("home.attic.heater", False, 600)
        tina.set("home.weeks.heater", {"daily": {"07:00": True}})
    home.kv("user token tina tablet")
    assert "tina can still log in with: phone" in home.kv("user remove tina tablet").err
    message = home.ring()
    said = home.kv("user remove tina").err
    for text in (
        "the channel notify.house.tina_phone remains",
        "kv mqtt user remove tina",
        "Apple Home A1-B2",
        "kv release home.attic.heater",
        "still apply: home.weeks.heater",
        "shed has not heard of the removal",
    ):
        assert text in said
    lock = home.things["lock"]
    moves = lock.moves
    assert home.press(message, "Open", "tina") == "You may not give this answer."
    home.settle(lock, moves)
    assert home.press(message, "Open", "Grandpa") == "Open"
    home.settle(lock, moves + 1)
    home.kv("release home.attic.heater")


def test_the_owner_revokes_a_lost_phone_but_not_the_last_login(home):
    home.add("olga", "--operator")
    lost = home.kv("user token olga lost").out.strip()
    assert home.ask("olga", "DELETE", "users/olga?login=lost").is_success
    assert home.page.get("users", auth=("olga", lost)).status_code == 401
    assert "last login" in home.ask("olga", "DELETE", "users/olga?login=phone").text


def test_a_restore_names_the_access_that_is_back(home, tmp_path):
    write(home, OTHER_WAYS)
    home.invite("tina")
    home.kv(f"backup {tmp_path}/house.tar")
    places = dict.fromkeys(("HOME", "XDG_STATE_HOME", "XDG_CONFIG_HOME"), str(tmp_path))
    said = home.kv(f"restore {tmp_path}/house.tar --user", **places).err
    for text in ("tina (phone)", "Apple Home A1-B2", "MQTT login tasmota", "notify.house.tina_phone", "kv user remove"):
        assert text in said


def test_marked_secrets_are_not_shared_and_a_theft_names_them(home):
    write(home, OTHER_WAYS | SECRETS)
    home.invite("eva")
    assert home.kv("dump").out.count("MARKED") >= len(SECRETS) + 2
    shared = home.kv("dump --no-secrets").out
    assert "MARKED" not in shared
    assert "home.hall.lamp" in shared
    home.kv(f"cluster invite garage --file {home.house.root}/garage")
    said = home.kv("cluster remove garage --stolen").err
    for text in (
        "@.mqtt.passwords",
        "Apple Home's key",
        "page's TLS key",
        "secrets.yaml",
        "tina_phone",
        "bins",
        "rain",
    ):
        assert text in said
    assert "MARKED" not in said
    assert "eva" not in said


def test_a_bundle_does_not_quote_a_mistyped_secret(home, tmp_path):
    write(home, SECRETS | {"agent.notify.house.tina_phone": {"ntfy": ["MARKED-topic"]}})
    wait_for(lambda: "tina_phone" in home.kv("doctor", code=None).out, "the error")
    home.kv(f"doctor --bundle {tmp_path}/bundle.tar.gz", code=1)
    content = gzip.decompress((tmp_path / "bundle.tar.gz").read_bytes())
    assert b"tina_phone" in content
    assert [line for line in content.splitlines() if b"MARKED" in line] == []


def test_a_plan_warns_of_a_device_that_leaves_its_exception(home):
    camera = home.things["camera"].path
    home.kv(f"grant music read 'home.#' --except {camera}")
    file = home.house.folder / "house.yaml"
    text = file.read_text()
    file.write_text(text.replace(camera, "home.porch.camera"))
    said = home.kv("plan .", code=None).err
    file.write_text(text)
    assert f"{camera} is removed, and the exception that bars music from it covers no new path" in said


def test_a_hidden_camera_stays_hidden_from_guests_and_under_both_names(home):
    camera = home.things["camera"]
    old = camera.path
    home.invite("eva")
    home.invite("tom", "--room Hall --until 2d")
    home.kv("grant eva read 'garden.#'")
    assert home.accepts("tom", lambda client: client.get(old))
    home.follow_advice(home.kv(f"grant family read 'home.#' --except {old}").err)
    home.house.apply()
    home.rename(camera, "garden.camera")
    for name in ("eva", "tom"):
        assert home.ask(name, "GET", "history/home.hall.lamp").is_success
        for path in (old, camera.path, f"@.about.{old}"):
            assert home.ask(name, "GET", f"history/{path}").status_code == 403
    home.owner.set("private.note", 1)
    assert "eva can now read home.note" in home.kv("move private.note home.note").err


@pytest.mark.parametrize("line", ["user add {}", "user add eva --group {}", "grant {} read x", "web invite {}"])
def test_a_name_has_a_limit(home, line):
    said = home.kv(line.format("a" + "\u0301\u0316" * 5_000), code=2).err
    assert "up to 63 characters" in said
    assert len(said) < 200
