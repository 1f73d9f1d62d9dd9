"""Children, guests and machines in a real house get what the owner meant, even if the owner says nothing."""

from __future__ import annotations

import pytest

from kvnode.building.access.renamed_grants import followed_visits
from kvnode.client import Del, Put
from kvnode.security.statements import GRANT, LOGIN, USER
from tests.access.household import Household, running_household
from tests.access.test_losses import sign
from tests.support.nodes import wait_for

pytestmark = pytest.mark.integration

ENDED = {"groups": [], "guest": {"rooms": ["Hall"], "until": 1}}


@pytest.fixture(scope="module")
def running():
    with running_household() as household:
        yield household


@pytest.fixture
def home(running: Household):
    running.reset()
    return running


def unlocks(home: Household, name: str) -> bool:
    lock = home.things["lock"]
    moves = lock.moves
    is_accepted = home.by_http(name, lock.path, False)
    home.settle(lock, moves + is_accepted)
    return is_accepted


def page(home: Household, method: str, route: str, body: dict):
    if "admin" not in home.tokens:
        home.add("admin", "--operator")
    return home.ask("admin", method, route, body)


def logs_in(home: Household, name: str, token: str) -> bool:
    return home.page.get("entries/home.hall.lamp", auth=(name, token)).status_code != 401


def test_a_new_child_opens_no_door_unless_the_owner_says_so(home):
    home.invite("mia", "--child")
    assert not unlocks(home, "mia")
    home.invite("mia", "--child --entrances")
    home.kv("user add mia --group family --group music")
    assert unlocks(home, "mia")
    home.kv("user add mia --group family")
    home.kv("user add mia --group family --group children")
    assert not unlocks(home, "mia")
    home.invite("ben")
    assert page(home, "PUT", "users/ben", {"role": "child"}).is_success
    assert not unlocks(home, "ben")


def test_a_child_of_release_1_0_keeps_the_door(home):
    home.invite("mia")
    sign(home, USER, "mia", {"groups": ["family", "children"]})
    home.invite("mia", "--child")
    home.kv("user add mia --group family --group music")
    assert unlocks(home, "mia")


def test_an_invitation_takes_only_a_persons_account(home):
    home.add("eva", "--group music")
    home.kv("user add scripts")
    home.tokens["scripts"] = home.kv("user token scripts cron").out
    before = home.owner.trust.get().hash
    for name in ("zigbee2mqtt", "Zigbee2MQTT", "mqtt-house", "house-broker", "scripts", "music", "House"):
        for options in ("", "--child"):
            assert "choose another name" in home.kv(f"web invite {name} {options}", code=2).err
    assert home.owner.trust.get().hash == before
    assert page(home, "POST", "invitations", {"user": "zigbee2mqtt", "url": "https://a/"}).status_code == 400
    assert page(home, "PUT", "users/zigbee2mqtt", {"role": "child"}).status_code == 400
    assert "eva has no rights" in home.kv("web invite eva").err


def test_a_machine_takes_no_persons_account(home):
    home.invite("shelly", "--child")
    before = home.owner.trust.get().hash
    for name in ("shelly", "Shelly", "owner", "family", "mqtt-house"):
        assert "choose another name" in home.kv(f"mqtt login zigbee2mqtt --user {name}", code=None).err
    assert "a person's" in home.kv("user add shelly --agent mqtt/other", code=2).err
    assert home.owner.trust.get().hash == before
    assert page(home, "POST", "gateway-logins", {"program": "shelly"}).json()["user"] == "shelly-2"
    assert home.owner.trust.get().value(GRANT, "shelly") is None
    home.kv("user remove shelly-2")
    home.kv("mqtt login owntracks --user shelly")


@pytest.mark.proof
def test_a_link_that_has_stopped_working_is_not_revived(home):
    for revive in (
        lambda: page(home, "PUT", "users/tom", {"role": "adult"}),
        lambda: home.kv("user add tom --group family"),
    ):
        home.invite("tom")
        sign(home, USER, "tom", ENDED)
        revive()
        assert not logs_in(home, "tom", home.tokens["tom"])
    home.invite("tom")
    old = home.tokens["tom"]
    home.kv("user add tom")
    assert "the earlier links no longer work" in home.kv("web invite tom --child").err
    assert not logs_in(home, "tom", old)
    sign(home, LOGIN, "gone.tablet", {"scheme": "sha256", "hash": bytes(32)})
    home.invite("gone")
    assert home.owner.trust.get().value(LOGIN, "gone.tablet") is None


def test_a_guest_uses_the_attic_from_which_the_family_is_kept(home):
    heater = home.things["heater"]
    home.invite("eva")
    home.invite("early", "--room Attic --until 2d")
    home.kv("revoke family")
    home.kv("grant family read 'home.#' --except home.attic")
    assert "early cannot use the room Attic" in home.kv("grant family write 'home.#' --except home.attic").err
    home.invite("tom", "--room Attic --until 2d")
    moves = heater.moves
    assert not home.by_http("eva", heater.path, True)
    assert home.by_http("tom", heater.path, True)
    home.settle(heater, moves + 1)
    assert "tom cannot use the room" not in home.kv("user list").out
    visits = followed_visits(home.owner.trust.get(), lambda text: text.replace("attic", "loft"))
    assert {name: user["guest"]["private"] for name, user in visits.items()} == {"tom": ["home.attic", "home.loft"]}


@pytest.mark.proof
def test_a_device_is_still_for_adults_after_its_removal(home):
    plug = home.things["plug"]
    home.invite("mia", "--child")
    (request,) = (row for row in home.owner.tree("agent.mqtt") if "adopt_device" in row.value)
    about = f"@.about.{plug.path}"
    described = home.owner.get(about).value
    home.owner.set(about, described | {"adults": True, "confirm": True})
    home.owner.batch([Put(request.path, request.value | {"enabled": False}), Del(about)])
    wait_for(lambda: home.owner.point(plug.point).point.source is None, "the removal")
    plug.path = "home.cooker"
    home.owner.batch([Put(request.path, request.value | {"dest": plug.path}), Put("@.about.home.cooker", described)])
    wait_for(lambda: home.owner.point(plug.point).point.source, "the adoption")
    home.house.until(plug.point, False)
    moves = plug.moves
    assert not home.by_http("mia", plug.point, True)
    home.settle(plug, moves)
    assert home.owner.get("@.about.home.cooker").value["confirm"]
