"""Adults, children and guests, invited through the API. The node decides what each of them may read and write."""

import json
from datetime import UTC, datetime, timedelta
from urllib.parse import quote, unquote

import pytest

from kvnode.client import Refused, connect, sync
from kvnode.security.statements import USER
from tests.agents.web.adopted import LAMP, STATUS, device
from tests.agents.web.server import WebProcess
from tests.agents.web.users import Admin, at_node
from tests.agents.web.viewer import viewer

pytestmark = pytest.mark.integration

BUS = "@.status.agent.bus.house"
SWITCH = {"switch": ("switch", False, "set")}


def down(path):
    return {"path": {"$path": f"agent.bus.house.{path}"}, "quality": "lost", "reason": f"{path} is silent"}


def house():
    entries = {
        **device("home.lamp", LAMP, type="light", area="Attic"),
        **device("home.fan", SWITCH, area="Attic"),
        **device("home.oven", SWITCH),
        **device("home.all", SWITCH),
        **device("home.everywhere", SWITCH),
        **device("home.back", {"lock": ("lock", True, "set")}, area="Attic"),
        **device("home.leak", {"wet": ("leak", True), "mute": ("switch", False, "set")}, area="Attic"),
        **device("home.desk", SWITCH, area="Study"),
        **device("home.people.grandma", {"here": ("presence", True)}, area="Attic"),
        "@.about.home.oven": {"area": "Attic", "adults": True, "confirm": True},
        "@.about.home.all": {"area": "Attic", "members": ["home.lamp", "home.oven"]},
        "@.about.home.everywhere": {"area": "Attic", "members": ["home.lamp", "home.desk"]},
        "@.about.home.weeks.oven": {"kind": "week", "area": "Attic", "role": "setting"},
        "@.about.home.weeks.lamp": {"kind": "week", "area": "Attic", "role": "setting"},
        "@.about.home.script_smoke": {"kind": "smoke", "area": "Attic"},
        "@.about.home.holiday": {"kind": "switch"},
        BUS: STATUS[BUS] | {"host": "cellar", "down": [down("home.fan"), down("home.people.grandma")]},
        "@.status.agent.rules.house": {
            "state": "running",
            "weeks": [{"path": "home.weeks.oven", "sets": ["home.oven.switch"]}],
        },
    }
    entries["@.sources.home.leak.mute"] |= {"category": "setting", "set": {"$path": "home.commands.mute"}}
    return entries


def in_days(days):
    return (datetime.now(UTC) + timedelta(days=days)).isoformat()


class People:
    def __init__(self, web, admin):
        self.web = web
        self.admin = admin
        self.headers = {"owner": admin.bearer("owner", [], operator=True)}

    def ask(self, user, method, route, body=None):
        return self.web.ask(method, route, body, self.headers[user])

    def login(self, user):
        return tuple(self.headers[user]["Authorization"].removeprefix("Bearer ").split(":"))

    def invite(self, user, **role):
        made = self.ask("owner", "POST", "invitations", {"user": user, "url": self.web.url, **role})
        assert made.status == 200, made.data
        self.headers[user] = {"Authorization": f"Bearer {made.data['link'].partition('#login=')[2]}"}

    def invite_guest(self, user):
        self.invite(user, role="guest", rooms=["attic"], until=in_days(2))


@pytest.fixture(scope="module")
def people(node, tmp_path_factory):
    folder = tmp_path_factory.mktemp("roles")
    with WebProcess(node.address, "--admin-key", str(folder / "kvnode/admin"), folder=folder) as web:
        web.write(house())
        made = People(web, Admin(node))
        made.admin.save_key(folder)
        made.invite("adult")
        made.invite("child", role="child", entrances=True)
        made.invite_guest("guest")
        yield made


@pytest.mark.parametrize(
    ("path", "value", "allowed"),
    [
        ("home.lamp.switch.set", True, "adult child guest"),
        ("home.desk.switch.set", True, "adult child"),
        ("home.everywhere.switch.set", True, "adult child"),
        ("home.back.lock.set", False, "adult child"),
        ("home.holiday", True, "adult child"),
        ("home.weeks.lamp", "06:00 on", "adult child"),
        ("home.oven.switch.set", True, "adult"),
        ("home.all.switch.set", True, "adult"),
        ("home.weeks.oven", "06:00 on", "adult"),
        ("@.about.home.lamp", {"area": "Attic", "name": "Reading lamp", "icon": "lamp"}, "adult"),
        ("home.leak.wet", False, ""),
        ("home.lamp.switch", False, ""),
        ("home.script_smoke", False, ""),
        ("home.commands.mute", True, ""),
        ("@.sources.home.leak.wet", {}, ""),
        ("@.about.home.leak.wet", {"kind": "text"}, ""),
        ("@.about.home.leak", {"area": "Study"}, ""),
        ("@.about.home.leak", {"area": "Attic", "kind": "switch"}, ""),
        ("@.about.home.script_smoke", {}, ""),
        ("@.about.home.oven", {"area": "Attic", "confirm": True}, ""),
        ("@.about.home.oven", {"area": "Attic", "adults": True}, ""),
    ],
)
def test_a_write_is_judged_by_what_its_point_is(people, node, path, value, allowed):
    for user in ("adult", "child", "guest"):
        answer = people.ask(user, "PUT", f"entries/{path}", value)
        assert answer.status == (200 if user in allowed else 403), (user, answer.data)
    if not path.startswith("@"):
        answers = at_node(node, lambda kv: kv.trust.may("child", [tuple(path.split("."))], write=True))
        assert answers == ["child" in allowed]


def test_a_child_that_may_not_open_the_house_can_still_lock_it(people):
    people.invite("small", role="child")
    for body, unlocking in ((None, 403), ({"role": "child"}, 403), ({"role": "child", "entrances": True}, 200)):
        if body is not None:
            assert people.ask("owner", "PUT", "users/small", body).status == 200
        assert people.ask("small", "PUT", "entries/home.back.lock.set", False).status == unlocking
        assert people.ask("small", "PUT", "entries/home.back.lock.set", True).status == 200


@pytest.mark.parametrize(
    ("typed", "name"),
    [
        ("Ju\N{COMBINING DIAERESIS}rgen", "Jürgen"),
        (" Tante  Erna ", "Tante Erna"),
        ("Zoë O'Neil", "Zoë O'Neil"),
        ("美咲", "美咲"),
    ],
)
def test_people_are_invited_by_their_own_names(people, node, typed, name):
    made = people.ask("owner", "POST", "invitations", {"user": typed, "url": people.web.url}).data
    login = tuple(unquote(made["link"].partition("#login=")[2]).split(":"))
    with sync.connect(node.address, login=login, author=name) as person:
        person.set("home.holiday", False)
        assert (person.get("home.holiday").author, made["user"]) == (name, name)
    with sync.connect(node.address, login=people.login("adult"), author=name) as other:
        other.set("home.holiday", True)
        assert other.get("home.holiday").author == "adult"
    assert people.ask("owner", "DELETE", f"users/{quote(name)}").status == 200


def test_a_reading_can_neither_be_deleted_nor_sent_as_an_event(people, node):
    with sync.connect(node.address, login=people.login("adult")) as adult:
        with pytest.raises(Refused, match="overwrite the reading"):
            adult.delete("home.leak.wet")
        with pytest.raises(Refused, match="overwrite the reading"):
            adult.send("home.leak.wet", False)


def test_a_guest_reads_nothing_of_other_rooms_doors_or_people(people):
    everything = json.dumps([people.ask("guest", "GET", f"entries?path={top}").data for top in ("home", "@")])
    assert "home.lamp.brightness" in everything
    for hidden in ("home.desk.switch", "home.back", "grandma", "cellar", "holiday"):
        assert hidden not in everything


def test_a_guest_reads_no_other_system_entries(people):
    for entry in ("@.nodes", "@.rules.house.hall", "@.history.home", "@.trial.home"):
        assert people.ask("guest", "GET", f"entries/{entry}").status == 403


@pytest.mark.anyio
async def test_a_guest_cannot_list_the_other_users(people, node):
    async with connect(node.address, login=people.login("guest")) as guest:
        assert list((await guest.trust.get()).names(USER)) == ["guest"]


def test_an_excerpt_of_the_status_is_enough_to_judge_values(people):
    qualities = [people.ask("guest", "GET", f"points/home.{name}.switch").data["quality"] for name in ("lamp", "fan")]
    assert qualities == ["fresh", "lost"]
    for user in ("adult", "guest"):
        assert people.ask(user, "GET", f"entries/{BUS}").data["value"].keys() == {"agent", "state", "since", "down"}
        assert people.ask(user, "GET", f"history/{BUS}").status == 403
    assert people.ask("owner", "GET", f"entries/{BUS}").data["value"]["host"] == "cellar"


def test_the_login_of_a_tracking_app_reads_no_status(people):
    people.headers["app"] = people.admin.bearer("app", [[["mqtt.owntracks.app.#"], [], "read"]])
    assert people.ask("app", "GET", f"entries/{BUS}").status == 403
    assert people.ask("app", "GET", "entries?path=@").data["rows"] == []


def test_a_guests_open_page_follows_a_device_into_and_out_of_the_room(people):
    with viewer(people.web, people.headers["guest"]) as guest:
        guest.watch(patterns=["home.#"])
        people.ask("owner", "PUT", "entries/@.about.home.desk", {"area": "Attic"})
        assert guest.until(lambda _: "home.desk.switch" in guest.rows)
        people.ask("owner", "PUT", "entries/@.about.home.desk", {"area": "Study"})
        assert guest.until(lambda _: guest.rows["home.desk.switch"].get("deleted"))
    assert people.ask("guest", "GET", "entries/home.desk.switch").status == 403


def test_a_new_role_applies_to_an_open_session(people):
    people.invite("teen")
    for role, status in (("adult", 200), ("child", 403), ("adult", 200)):
        assert people.ask("owner", "PUT", "users/teen", {"role": role}).status == 200
        assert people.ask("teen", "PUT", "entries/home.oven.switch.set", True).status == status


@pytest.mark.parametrize("query", ["", "?login=phone"])
def test_revoking_ends_an_open_page(people, query):
    people.invite_guest("lodger")
    with viewer(people.web, people.headers["lodger"]) as lodger:
        assert people.ask("owner", "DELETE", f"users/lodger{query}").status == 200
        assert lodger.until(lambda _: False) is None
    assert people.ask("lodger", "GET", "entries/home.lamp.switch").status == 401


def test_a_visit_ends_by_itself_and_its_link_never_works_again(people):
    now_s = int(datetime.now(UTC).timestamp())
    header = people.admin.bearer("brief", [], guest={"rooms": ["Attic"], "until": now_s + 3600})
    with viewer(people.web, header) as brief:
        people.admin.sign(USER, "brief", {"guest": {"rooms": ["Attic"], "until": now_s + 3}})
        assert brief.until(lambda _: False) is None
    people.invite_guest("brief")
    assert people.ask("brief", "GET", "entries/home.lamp.switch").status == 200
    assert people.web.ask("GET", "entries/home.lamp.switch", headers=header).status == 401


@pytest.mark.parametrize(
    ("change", "message"),
    [
        ({"rooms": ["Atic"]}, "Attic"),
        ({"rooms": []}, "a guest needs"),
        ({"until": None}, "a guest needs"),
        ({"until": "1970-01-01T00:00:00Z"}, "has passed"),
        ({"role": "child"}, "only a guest"),
        ({"user": "owner"}, "operator"),
        ({"user": "family"}, "group"),
        ({"user": "Owner"}, "a user owner already"),
        ({"user": "a:b"}, "not a name"),
        ({"user": "Dr. Who"}, "dot"),
        ({"user": "node attic"}, "another name"),
        ({"entrances": True}, "can only be set for a child"),
    ],
)
def test_a_mistaken_invitation_names_its_mistake(people, change, message):
    body = {"user": "new", "url": "https://attic/", "role": "guest", "rooms": ["Attic"], "until": in_days(1)}
    answer = people.ask("owner", "POST", "invitations", body | change)
    assert answer.status == 400
    assert message in answer.data["detail"]
