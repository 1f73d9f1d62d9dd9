"""The HTTP API as curl and Node-RED use it."""

from __future__ import annotations

import json
from contextlib import ExitStack

import pytest

from kvagents.framework.past import Points
from kvagents.web.app import PREFIX, make_app
from kvagents.web.feeds import MAX_UNSENT, Watching
from kvagents.web.guard import Guard
from kvagents.web.past import columns
from kvagents.web.problem import Problem, response_of
from kvagents.web.visitors import Visitor
from tests.agents.web.openapi import check_answer
from tests.agents.web.server import WebProcess, place
from tests.agents.web.viewer import events, viewer

pytestmark = pytest.mark.integration


def test_a_value_is_written_read_and_deleted(web: WebProcess):
    written = web.ask("PUT", place("home.a/b.:1"), 21.5)
    assert written.status == 200
    read = web.ask("GET", place("home.a/b.:1"))
    assert (read.data["path"], read.data["value"]) == ("home.a/b.:1", 21.5)
    assert read.headers["etag"] == written.headers["etag"] == f'"{written.data["dot"]}"'
    assert web.ask("DELETE", place("home.a/b.:1")).status == 200
    gone = web.ask("GET", place("home.a/b.:1"))
    assert (gone.status, gone.data["code"]) == (404, "not_found")
    assert gone.headers["content-type"] == "application/problem+json"


def test_an_etag_is_a_compare_and_set(web: WebProcess):
    first = web.ask("PUT", place("cas"), "one", {"If-None-Match": "*"})
    assert first.status == 200
    assert web.ask("PUT", place("cas"), "two", {"If-None-Match": "*"}).status == 412
    tag = {"If-Match": first.headers["etag"]}
    assert web.ask("PUT", place("cas"), "two", tag).status == 200
    late = web.ask("PUT", place("cas"), "three", tag)
    assert (late.status, late.data["code"]) == (412, "cas_failed")
    assert late.data["dots"] == web.ask("GET", place("cas")).data["dots"]
    assert web.ask("DELETE", place("cas"), headers=tag).status == 412
    assert web.ask("PUT", place("cas"), "x", {"If-Match": "*"}).data["code"] == "bad_request"


def test_a_batch_is_written_as_a_whole_or_not_at_all(web: WebProcess):
    writes = [{"path": "batch.a", "value": 1}, {"path": "batch.b", "value": {"$time": "2026-01-02T03:04:05Z"}}]
    assert web.ask("POST", "batch", {"writes": writes}).status == 200
    more = [{"path": "batch.a", "delete": True}, {"path": "batch.b", "value": 2, "expect": []}]
    assert web.ask("POST", "batch", {"writes": more}).status == 412
    rows = web.ask("GET", "entries?path=batch").data["rows"]
    assert [(row["path"], row["value"]) for row in rows] == [(write["path"], write["value"]) for write in writes]


def test_a_listing_goes_on_where_it_was_left_off(web: WebProcess):
    web.ask("POST", "batch", {"writes": [{"path": f"pages.{n}.x", "value": n} for n in range(5)]})
    seen, after = [], ""
    while True:
        page = web.ask("GET", f"entries?path=pages&limit=2&keys=true{after}").data
        seen += [row["path"] for row in page["rows"]]
        if page["next"] is None:
            break
        after = f"&after={page['next']}"
        web.ask("DELETE", "entries/pages.4.x")
    assert seen == [f"pages.{n}.x" for n in range(5)]
    assert web.ask("GET", f"entries?path=pages&after={'0' * 16}..pages.1.x").status == 410
    children = web.ask("GET", "children/pages").data["rows"]
    assert [(child["is_entry"], child["has_more"]) for child in children] == [(False, True)] * 4


@pytest.mark.parametrize(
    ("method", "call", "raw", "code"),
    [
        ("GET", "entries/a..b", b"", "bad_path"),
        ("GET", "entries?pattern=a..b", b"", "bad_path"),
        ("GET", "entries?limit=many", b"", "bad_request"),
        ("PUT", "entries/a", b"{no json", "bad_value"),
        ("PUT", "entries/a", b'{"a": 1, "a": 2}', "bad_value"),
        ("PUT", "entries/a", b"NaN", "bad_value"),
        ("PUT", "entries/a?ack=maybe", b"1", "bad_request"),
        ("PUT", "entries/a?ttl=soon", b"1", "bad_request"),
        ("PUT", "entries/a", b"\xff\xfe", "bad_value"),
        ("POST", "batch", b"[]", "bad_request"),
        ("POST", "batch", b'{"writes": [{"path": "a"}]}', "bad_request"),
        ("POST", "undo/a", b"{}", "no_history"),
        ("GET", "series/a?start=never", b"", "bad_request"),
        ("GET", "series/a?start=1h&end=2h", b"", "bad_request"),
        ("GET", "series/a?end=0001-01-01", b"", "bad_request"),
        ("GET", "entries?depth=99999999999999999999999", b"", "bad_request"),
        ("PUT", "entries/a", b'"\\ud800"', "bad_value"),
        ("POST", "session", b'{"user": "a", "password": "b"}', "login_required"),
        ("GET", "socket", b"", "bad_request"),
        ("GET", "nothing", b"", "not_found"),
        ("PATCH", "entries/a", b"1", "bad_method"),
    ],
)
def test_bad_input_is_refused_with_its_reason(web: WebProcess, method: str, call: str, raw: bytes, code: str):
    answer = web.ask(method, call, raw=raw)
    assert answer.data["code"] == code
    assert answer.status == answer.data["status"] >= 400
    assert answer.data["detail"]
    assert "\n" not in answer.data["detail"]


def test_the_past_can_be_read_and_brought_back(web: WebProcess):
    web.ask("PUT", place("@.history.test"), {"pattern": "past.#", "versions": 10})
    for value in (20, 21, 22):
        web.ask("PUT", place("past.temp"), value)
    found = web.ask("GET", "history/past.temp").data
    assert [one["value"] for one in found["current"] + found["past"]] == [22, 21, 20]
    assert found["keeps"] == {"versions": 10, "days": None}
    assert web.ask("GET", "series/past.temp?start=1h").data["mean"] == [20, 21, 22]
    assert web.ask("POST", "undo/past.temp", {}).status == 200
    assert web.ask("GET", place("past.temp")).data["value"] == 21
    assert web.ask("POST", "undo/past.temp", {"to": found["past"][1]["dot"]}).status == 200
    assert web.ask("GET", place("past.temp")).data["value"] == 20


def test_a_configuration_is_checked_by_its_kind(web: WebProcess):
    assert "interval" in web.ask("GET", "schemas").data["onewire"]["properties"]
    entries = {"agent.onewire.x": {"interval": "often"}}
    found = web.ask("POST", "check", {"kind": "onewire", "name": "x", "entries": entries}).data["problems"]
    assert [(problem["path"], problem["key"]) for problem in found] == [("agent.onewire.x", "interval")]
    assert web.ask("POST", "check", {"kind": "onewire", "name": "x", "entries": {"home.a": 1}}).status == 400


def test_it_describes_the_node(web: WebProcess):
    assert web.ask("GET", "status").data["node"] == "n"
    assert {"severity", "area", "what", "way_out"} <= {
        key for f in web.ask("GET", "doctor").data["findings"] for key in f
    }
    assert web.ask("GET", "kinds").data["temperature"]["unit"] == "°C"
    assert web.ask("GET", "conflicts").data == {"rows": []}
    session = {"login": False, "user": None, "node": "n", "locale": None, "may": ["read", "write"]}
    assert web.ask("GET", "session").data == session


# -- requests from other sites ---------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("headers", "status"),
    [
        ({"Host": "127.0.0.1"}, 200),
        ({"Host": "localhost:8080"}, 200),
        ({"Host": "[::1]:27580"}, 200),
        ({"Host": "attacker.example"}, 421),
        ({"Host": "192.0.2.1"}, 421),
        ({"Host": "localhost", "Origin": "http://localhost"}, 200),
        ({"Host": "localhost:1", "Origin": "http://localhost:2"}, 403),
        ({"Origin": "null"}, 403),
        ({"Origin": "https://attacker.example"}, 403),
        ({"Sec-Fetch-Site": "same-origin"}, 200),
        ({"Sec-Fetch-Site": "cross-site"}, 403),
        ({"Sec-Fetch-Site": "same-site"}, 403),
    ],
)
def test_requests_of_other_pages_are_refused(web: WebProcess, headers: dict[str, str], status: int):
    for call in ("session", "socket", "watch?path=nothing") if status != 200 else ("session",):
        assert web.ask("GET", call, headers=headers).status == status


def test_a_form_of_another_page_writes_nothing(web: WebProcess):
    headers = {"Content-Type": "text/plain"}
    assert web.ask("PUT", place("form"), 1, headers).status == 400
    assert web.ask("GET", place("form")).status == 404


def test_every_answer_says_what_browsers_may_do(web: WebProcess):
    for call in ("/", "session", "nothing", "/nothing"):
        headers = web.ask("GET", call).headers
        assert "default-src 'none'" in headers["content-security-policy"]
        assert headers["x-content-type-options"] == "nosniff"
        assert "access-control-allow-origin" not in headers


def test_files_are_kept_for_ever_and_the_first_page_is_not(web: WebProcess):
    first = web.ask("GET", "/")
    assert first.headers["cache-control"] == "no-cache"
    module = first.data.partition('type="module" src="')[2].partition('"')[0]
    assert "immutable" in web.ask("GET", f"/{module}").headers["cache-control"]
    assert web.ask("GET", "/0000000000000000/app.js").status == 404
    assert web.ask("GET", f"/{module.partition('/')[0]}/../command.py").status == 404


# -- description, streams and limits ---------------------------------------------------------------------------


def test_the_description_names_exactly_the_routes_of_the_server(web: WebProcess):
    paths = web.ask("GET", "openapi.json").data["paths"]
    routes = make_app(None, Guard(), lambda: None).router.routes()
    served = {(route.method, route.resource.canonical) for route in routes if route.method != "HEAD"}
    described = {(method.upper(), PREFIX + path) for path, methods in paths.items() for method in methods}
    assert described == {route for route in served if route[1].startswith(PREFIX)}


def test_server_sent_events_follow_a_subtree(web: WebProcess):
    web.write({"events.a": "two\nlines"})
    with events(web, "path=events") as stream:
        assert next(stream)[1]["value"] == "two\nlines"
        assert next(stream) == ("uptodate", True)
        web.write({"events.a": "x" * 5000})
        assert next(stream)[1]["cut"] is True
        web.ask("DELETE", "entries/events.a")
        assert next(stream) == ("row", {"path": "events.a", "deleted": True})


def test_equal_watches_share_one_at_the_node(web: WebProcess):
    with viewer(web) as first, viewer(web) as second:
        first.watch(path="shared")
        before = web.ask("GET", "status").data["clients"]["watches"]
        second.watch(path="shared")
        assert web.ask("GET", "status").data["clients"]["watches"] <= before
        first.send({"stop": 1})
        web.write({"shared.a": 1})
        assert second.until(lambda message: message.get("rows"))["rows"][0]["value"] == 1


def test_a_socket_survives_bad_and_surplus_watches(web: WebProcess):
    with viewer(web) as page:
        assert page.watch(path="a..b")["problem"]["code"] == "bad_path"
        assert page.watch(depth=2**63)["problem"]["code"] == "bad_request"
        assert page.watch("one")["problem"]["code"] == "bad_request"
        for number in range(17):
            page.send({"watch": number, "patterns": []})
        refused = page.until(lambda message: "problem" in message)
        assert (refused["watch"], refused["problem"]["code"], page.rows) == (16, "limit", {})


def test_sizes_and_streams_are_limited(web: WebProcess):
    assert web.ask("PUT", "entries/big", "x" * (4 << 20)).status == 413
    assert web.ask("POST", "batch", {"writes": [{"path": "a", "value": 1}] * 1001}).status == 413
    with ExitStack() as stack:
        for _ in range(64):
            stack.enter_context(viewer(web))
        assert web.ask("GET", "watch").status == 429


def test_writes_are_limited_per_second():
    visitor = Visitor(None, None, scope=None, used=0)
    for _ in range(100):
        visitor.count_write(5.0)
    with pytest.raises(Problem, match="100 writes"):
        visitor.count_write(5.0)
    visitor.count_write(5.02)


def test_a_slow_reader_gets_the_newest_rows_and_costs_bounded_memory():
    watching = Watching(lambda: None)
    for row in (b"old", b"new"):
        watching.update({"a": row})
    assert watching.take() == ([b"new"], {})
    for number in range(2 * MAX_UNSENT):
        watching.update({str(number): b""})
    messages = list(iter(watching.take, ([], {})))
    assert sum(len(rows) for rows, _ in messages) == MAX_UNSENT
    assert messages[-1][1]["problem"]["code"] == "overloaded"


def test_an_unconfirmed_write_is_accepted():
    response = response_of(Problem("ack_timeout", "cellar has not confirmed", missing=["cellar"]))
    assert response.status == 202
    check_answer("PUT", "entries/a", 202, response.content_type, json.loads(response.body))


def test_a_gap_interrupts_a_plot():
    found = columns(Points([1, 5], [1, 2], [2, 3], [3, 4], gaps=[(0, 1), (3, 5)]))
    assert (found["times"], found["mean"], found["high"]) == ([1, 3, 5], [2, None, 3], [3, None, 4])


def test_a_body_of_too_many_items_is_refused_before_it_is_parsed(web: WebProcess):
    unfinished = b"[" + b"0," * 2_000_000  # parsing it would find another fault
    for method, call in (("PUT", "entries/big"), ("POST", "commands/big"), ("POST", "batch"), ("POST", "check")):
        answer = web.ask(method, call, raw=unfinished)
        assert (answer.status, "items" in answer.data["detail"]) == (413, True)
    assert web.ask("POST", "session", raw=b" " * 200_000).status == 413
    assert web.ask("PUT", "entries/text", '\\",[' * 200_000).status == 200


def test_a_counter_is_one_entry(web: WebProcess):
    for share, amount in (("cellar", 40), ("cellar~0000000000000001", 2)):
        web.ask("PUT", place(f"counted.{share}"), amount)
    read = web.ask("GET", place("counted"))
    assert (read.data["value"], read.data["counter"], read.data["conflict"]) == (42, True, False)
    assert web.ask("GET", "entries?path=counted").data["rows"] == [read.data]
    tag = {"If-Match": read.headers["etag"]}
    assert web.ask("PUT", place("counted"), 43, tag).data["code"] == "unsuitable"
    assert web.ask("DELETE", place("counted"), headers=tag).status == 200
    assert web.ask("GET", "entries?path=counted").data["rows"] == []


def test_a_star_in_a_pattern_is_explained(web: WebProcess):
    assert "did you mean home.#?" in web.ask("GET", "entries?pattern=home.*").data["warning"]
    with viewer(web) as page:
        page.send({"watch": 1, "pattern": "home.*"})
        assert "did you mean home.#?" in page.until(lambda message: "watch" in message)["warning"]
