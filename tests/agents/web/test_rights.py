"""In a secured cluster every route keeps to the rights of the user."""

import base64
import ssl
from concurrent.futures import ThreadPoolExecutor
from itertools import takewhile
from pathlib import Path

import pytest

from kvagents.web.app import API
from kvagents.web.certificate import context_of
from kvagents.web.remembered import Remembered
from kvnode.data.clock import Clock
from kvnode.security.logins import new_password
from kvnode.security.statements import GRANT, LOGIN, USER
from tests.agents.web.server import WebProcess
from tests.agents.web.users import Admin, at_node
from tests.agents.web.viewer import events, viewer
from tests.support.clocks import START_S, YEAR_S, Machine

pytestmark = pytest.mark.integration

HIDDEN, SECRET = "home.safe.code", 73914628
ATTEMPTS = {
    ("GET", "/entries/{path:.*}"): (None, 403),
    ("PUT", "/entries/{path:.*}"): (1, 403),
    ("DELETE", "/entries/{path:.*}"): (None, 403),
    ("GET", "/entries"): (None, 200),
    ("GET", "/children/{path:.*}"): (None, 200),
    ("POST", "/batch"): ({"writes": [{"path": "home.lamp", "value": 1}, {"path": HIDDEN, "value": 1}]}, 403),
    ("POST", "/edits"): ({"writes": [{"path": "home.lamp", "value": 1}, {"path": HIDDEN, "value": 1}]}, 403),
    ("POST", "/test-messages"): ({"entry": "agent.notify.house.phone"}, 403),
    ("GET", "/history/{path:.*}"): (None, 403),
    ("POST", "/undo/{path:.*}"): ({}, 403),
    ("GET", "/series/{path:.*}"): (None, 403),
    ("GET", "/conflicts"): (None, 200),
    ("GET", "/status"): (None, 200),
    ("GET", "/doctor"): (None, 403),
    ("GET", "/schemas"): (None, 200),
    ("POST", "/check"): ({"kind": "onewire", "name": "x"}, 403),
    ("GET", "/kinds"): (None, 200),
    ("GET", "/device-types"): (None, 200),
    ("GET", "/points/{path:.*}"): (None, 403),
    ("POST", "/commands/{path:.*}"): (1, 403),
    ("GET", "/holds"): (None, 200),
    ("PUT", "/holds/{path:.*}"): (1, 409),
    ("DELETE", "/holds/{path:.*}"): (None, 409),
    ("GET", "/why/{path:.*}"): (None, 403),
    ("GET", "/totals/{path:.*}"): (None, 403),
    ("GET", "/logbook"): (None, 404),
    ("GET", "/energy"): (None, 200),
    ("POST", "/csv"): ({"rows": [["a"]]}, 200),
    ("POST", "/typed"): ({"text": "1", "path": HIDDEN}, 403),
    ("GET", "/drift"): (None, 200),
    ("GET", "/uses/{path:.*}"): (None, 200),
    ("GET", "/warnings/{path:.*}"): (None, 403),
    ("GET", "/log/{path:.*}"): (None, 403),
    ("POST", "/restart/{path:.*}"): (None, 403),
    ("POST", "/invitations"): ({"user": "eva", "url": "https://attic/"}, 403),
    ("GET", "/users"): (None, 403),
    ("PUT", "/users/{path:.*}"): ({"role": "adult"}, 403),
    ("DELETE", "/users/{path:.*}"): (None, 403),
    ("PUT", "/weeks/{path:.*}"): ({"slots": [{"day": 0, "time": "06:00", "value": 21}]}, 403),
    ("POST", "/gateway-logins"): ({"program": "zigbee2mqtt"}, 403),
    ("POST", "/board-keys"): ({"entry": "agent.esphome.house.porch", "key": ""}, 403),
    ("PUT", "/phones"): (None, 403),
    ("DELETE", "/phones"): (None, 403),
    ("POST", "/qr-code"): ({"text": "a"}, 403),
    ("POST", "/answers/{path:.*}"): ({"action": "Close"}, 400),
    ("POST", "/owntracks"): ({"_type": "location"}, 404),
    ("POST", "/watch"): ({"stream": "unknown", "messages": []}, 404),
    ("POST", "/calls/{path:.*}"): ({}, 404),
}
STREAMS = {("GET", "/watch"), ("GET", "/socket")}


@pytest.fixture(scope="module")
def admin(node, web):
    """Secures the cluster under the running server, which must lock anonymous visitors out."""
    web.write({"home.lamp": False, HIDDEN: SECRET, f"{HIDDEN}.{SECRET}": 1, "agent.onewire.x": {str(SECRET): 1}})
    with viewer(web) as anonymous:
        anonymous.watch()
        made = Admin(node)
        assert web.ask("GET", f"entries/{HIDDEN}").status == 401
        assert anonymous.until(lambda _: False) is None
    return made


@pytest.fixture(scope="module")
def family(admin):
    return admin.bearer("family")


@pytest.mark.parametrize(("method", "route"), API)
def test_every_route_needs_a_login_and_keeps_to_its_rights(node, web, family, method, route):
    call = route[1:].replace("{path:.*}", HIDDEN) + ("?for=2h" if "holds/" in route else "")
    assert web.ask(method, call).status == 401
    if (method, route) not in STREAMS:
        body, status = ATTEMPTS[method, route]
        answer = web.ask(method, call, body, family)
        assert answer.status == status
        assert str(SECRET) not in str(answer.data)
        assert at_node(node, lambda kv: kv.get(HIDDEN)).value == SECRET


def test_an_invitation_makes_a_family_member_with_a_token_for_each_phone(
    node, web, admin, family, kv_here, tmp_path, monkeypatch
):
    operator, key = admin.bearer("host", operator=True), admin.save_key(tmp_path)
    guest, asked = admin.bearer("guest"), {"user": "mia", "url": "https://attic:27580/#/setup"}
    assert "--admin-key" in web.ask("POST", "invitations", asked, operator).data["detail"]
    with WebProcess(node.address, "--admin-key", str(key), folder=tmp_path) as inviting:
        assert inviting.ask("POST", "invitations", asked, guest).status == 403
        assert inviting.ask("POST", "invitations", asked | {"user": "a.b"}, operator).status == 400
        first = inviting.ask("POST", "invitations", asked, operator).data
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    done = kv_here("--node", node.address, "--format", "json", "web", "invite", "mia", "--url", asked["url"])
    assert (done.code, done.err) == (0, "")
    second = done.json
    assert (first["login"], second["login"]) == ("phone", "phone-2")
    for made in (first, second):
        login = {"Authorization": "Bearer " + made["link"].removeprefix("https://attic:27580/#login=")}
        assert web.ask("GET", "entries/home.lamp", headers=login).status == 200
        assert web.ask("GET", "entries/agent.onewire.x", headers=login).status == 403


def test_the_first_view_has_only_what_the_visitor_may_read(web, admin, family):
    source = {"agent": "bus/house", "config": {"$path": "agent.bus.house"}}
    writes = [{"path": f"@.sources.{path}", "value": source} for path in ("home.lamp", HIDDEN)]
    builder = admin.bearer("builder", operator=True)
    assert web.ask("POST", "batch", {"writes": writes}, builder).status == 200
    assert web.ask("GET", "first-view").data == {"rows": []}
    rows = web.ask("GET", "first-view", headers=family).data["rows"]
    assert [row["path"] for row in rows] == ["@.sources.home.lamp", "home.lamp"]
    web.ask("DELETE", "entries/@.sources.home.lamp", headers=builder)


def test_a_user_writes_in_their_own_name(node, web, family):
    assert web.ask("PUT", "entries/home.lamp", True, family).status == 200
    assert at_node(node, lambda kv: kv.get("home.lamp")).principal == "family"
    assert web.ask("GET", "series/home.lamp", headers=family).data["mean"] == [1]
    assert "peers" not in web.ask("GET", "status", headers=family).data
    rules = web.ask("GET", "session", headers=family).data["rules"]
    assert rules[0] == {"mode": "read", "pattern": "home.#", "except": ["home.safe.#"]}


def test_streams_are_not_shared_between_users(web, admin, family):
    with viewer(web, admin.bearer("operator", operator=True)) as operator, viewer(web, family) as restricted:
        for one in (operator, restricted):
            one.watch(1, system=True)
            one.watch(2, patterns=["#", HIDDEN])
        assert HIDDEN in operator.rows
        assert list(restricted.rows) == ["home.lamp"]
        with events(web, "system=true", family) as stream:
            assert [row["path"] for _, row in takewhile(lambda event: event[0] == "row", stream)] == ["home.lamp"]


@pytest.mark.parametrize("scope", [{"path": "home"}, {"patterns": ["home.#"]}])
def test_an_open_stream_drops_what_may_no_longer_be_read(web, admin, scope):
    name = next(iter(scope))
    with viewer(web, admin.bearer(name, [[["home.#"], [], "read"]])) as user:
        user.watch(**scope)
        admin.sign(GRANT, name, {"rules": [[["home.lamp"], [], "read"]]})
        assert user.until(lambda _: user.rows[HIDDEN].get("deleted"))


@pytest.mark.parametrize(("kind", "name"), [(LOGIN, "phone.token"), (USER, "guest")])
def test_a_withdrawn_login_ends_its_session_and_streams(web, admin, kind, name):
    header = admin.bearer(name.partition(".")[0])
    with viewer(web, header) as user, events(web, "path=nothing", header) as stream:
        assert next(stream) == ("uptodate", True)
        admin.sign(kind, name, None)
        assert user.until(lambda _: False) is None
        assert all(name != "row" for name, _ in stream)
    assert web.ask("GET", "entries/home.lamp", headers=header).status == 401


def test_a_password_gets_a_cookie_until_logout(web, admin):
    admin.add("person")
    admin.sign(LOGIN, "person.password", new_password("zwölf Zeichen lang"))
    cookie = web.ask("POST", "session", {"user": "person", "password": "zwölf Zeichen lang"}).headers["set-cookie"]
    assert {"HttpOnly", "SameSite=Strict"} <= set(cookie.split("; "))
    header = {"Cookie": cookie.partition(";")[0]}
    assert web.ask("GET", "session", headers=header).data["user"] == "person"
    web.ask("DELETE", "session", headers=header)
    assert web.ask("GET", "status", headers=header).status == 401
    assert "Zeichen" not in web.log()


@pytest.mark.parametrize("user", ["nobody", "\ud800", "x" * 100_000], ids=["unknown", "surrogate", "long"])
def test_a_wrong_login_is_refused(web, admin, user):
    answer = web.ask("POST", "session", {"user": user, "password": "wrong"})
    assert (answer.status, answer.data["detail"]) == (401, "wrong name or password")


def test_a_script_may_begin_with_parallel_requests(web, admin):
    login = f"script:{admin.add('script')}"
    header = {"Authorization": f"Basic {base64.b64encode(login.encode()).decode()}"}
    with ThreadPoolExecutor(10) as pool:
        assert set(pool.map(lambda _: web.ask("GET", "status", headers=header).status, range(10))) == {200}
    assert web.ask("GET", "status", headers={"Cookie": f"kvnode={login}"}).status == 401


def test_a_certificate_from_1970_is_replaced_by_one_for_any_date(tmp_path, monkeypatch):
    file = tmp_path / "web.pem"
    with monkeypatch.context() as patch:
        patch.setattr("kvnode.security.certificates._LAST", Clock(lambda: 315_360_000).now())
        context_of(None, None, tmp_path, is_needed=True)
    seen = [file.read_bytes()]
    for wall in (0, 1.8e9, 4e9):
        context_of(None, None, tmp_path, is_needed=True, clock=Clock(lambda wall=wall: wall))
        seen.append(file.read_bytes())
    assert seen[0] == seen[1] != seen[2] == seen[3]


def test_https_with_its_own_certificate_and_a_node_over_tcp(node, admin, tmp_path):
    context_of(None, None, tmp_path, is_needed=True)
    certificate = tmp_path / "web.pem"
    assert certificate.stat().st_mode & 0o077 == 0
    with WebProcess(node.listen, "--certfile", str(certificate), folder=tmp_path) as web:
        web.tls = ssl.create_default_context(cafile=certificate)
        web.url = web.url.replace("127.0.0.1", "localhost")
        assert web.ask("GET", "status").status == 401
        cookie = web.ask("POST", "session", {"user": "remote", "password": admin.add("remote")}).headers["set-cookie"]
        assert "Secure" in cookie.split("; ")
        assert web.ask("GET", "entries/home.lamp", headers={"Cookie": cookie.partition(";")[0]}).status == 200


def test_a_renewed_certificate_is_served_and_a_broken_one_is_not(node, admin, tmp_path):
    for name in ("old", "new"):
        context_of(None, None, tmp_path / name, is_needed=True)
    file, renewed = tmp_path / "old/web.pem", (tmp_path / "new/web.pem").read_text()
    with WebProcess(node.address, "--certfile", str(file), folder=tmp_path) as web:
        host, _, port = web.host.partition(":")
        first = ssl.get_server_certificate((host, int(port)))
        file.write_text(renewed[:100])
        assert ssl.get_server_certificate((host, int(port))) == first
        file.write_text(renewed)
        assert first != ssl.get_server_certificate((host, int(port))) in renewed


def test_a_login_outlasts_a_restart_unless_it_has_ended(node, admin, tmp_path):
    tokens = {name: admin.add(name) for name in ("stays", "leaves", "withdrawn")}
    cookies = {}
    with WebProcess(node.address, "--data", str(tmp_path), folder=tmp_path) as web:
        for name, token in tokens.items():
            cookie = web.ask("POST", "session", {"user": name, "password": token}).headers["set-cookie"]
            cookies[name] = {"Cookie": cookie.partition(";")[0]}
        web.ask("DELETE", "session", headers=cookies["leaves"])
    saved = tmp_path / "logins.json"
    assert saved.stat().st_mode & 0o077 == 0
    assert tokens["stays"] not in saved.read_text()
    assert cookies["stays"]["Cookie"].partition("=")[2] not in saved.read_text()
    admin.sign(LOGIN, "withdrawn.token", None)
    with WebProcess(node.address, "--data", str(tmp_path), folder=tmp_path) as web:
        users = [web.ask("GET", "session", headers=cookie).data["user"] for cookie in cookies.values()]
    assert users == ["stays", None, None]


@pytest.mark.anyio
async def test_a_saved_login_opens_until_it_is_unused_for_30_days():
    folder = Path(__file__).parent / "saved"
    for days, login in ((29, ("eva", "zwölf Zeichen lang")), (31, None)):
        remembered = Remembered(folder, Clock(lambda days=days: 1.8e9 + days * 86_400))
        assert (remembered.find("cookie"), remembered.find("other")) == (login, None)


@pytest.mark.anyio
@pytest.mark.parametrize("step_s", [YEAR_S, -YEAR_S, -START_S])
async def test_a_wrong_clock_ends_no_login(step_s):
    machine = Machine()
    remembered = Remembered(clock=machine.clock)
    await remembered.add("cookie", "eva", "secret")
    for step in (step_s, -step_s):
        machine.step(step)
        assert remembered.find("cookie") == ("eva", "secret")
        await remembered.touch("cookie")
