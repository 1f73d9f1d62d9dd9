"""CalDAV against Radicale and Xandikos, and feeds and unusual replies against a scripted server."""

from datetime import UTC, datetime, timedelta

import pytest

from kvagents.cal import ics
from kvagents.cal.agent import Cal
from kvagents.cal.caldav import CalDavAccount, Collection
from kvagents.framework.errors import Failed
from kvagents.framework.machine import Machine
from kvagents.framework.testing.http_server import LocalServer, Response
from kvagents.framework.toolbox.http_client import HttpClient
from kvagents.framework.toolbox.origins import parse_allowed
from tests.agents.cal.samples import alarm, source
from tests.agents.cal.servers import serving
from tests.harness.inprocess import eventually
from tests.support.live_agent import live_agent

pytestmark = [pytest.mark.anyio, pytest.mark.integration]
START = "DTSTART:20260301T120000Z"
DUE = datetime(2026, 3, 1, 12, tzinfo=UTC)


@pytest.fixture
def anyio_backend():
    return "asyncio"


@pytest.fixture(scope="module", params=["radicale", "xandikos"])
def dav(request, tmp_path_factory):
    with serving(request.param, tmp_path_factory.mktemp("dav")) as made:
        yield made


def test_scan_finds_the_calendar(dav, kv_here):
    for url in (dav.url, str(dav.phone.base_url)):
        found = kv_here("cal", "scan", url, "--user=me", f"--secrets={dav.machine.secrets}", "--format=jsonl")
        assert found.lines == [{"calendar": "Family", "url": str(dav.phone.base_url)}]


async def test_sync_survives_a_concurrent_edit_and_an_expired_token(dav):
    async with HttpClient(dav.machine) as http:
        with pytest.raises(Failed, match="the server has 'Family'"):
            await CalDavAccount(http, dav.url, "me").open("Work")
        family = await CalDavAccount(http, dav.url, "me").open("family")
        dav.put("a b@ü.ics", source(START + alarm(), "a"))
        await family.store("../b", source(START, "../b"))
        assert (await family.pull()).keys() >= {"a", "../b"}
        dav.put("a b@ü.ics", source(f"{START} LOCATION:Moved ATTACH:cid:note" + alarm(), "a"))
        await family.acknowledge("a", DUE)
        kept = {"LOCATION:Moved", "ATTACH:cid:note", "ACKNOWLEDGED:20260301T120000Z"}
        assert kept <= set(dav.phone.get("a b@ü.ics").text.split())
        await family.store("../b", "")
        assert "../b" not in await family.pull()
        dav.phone.delete("a b@ü.ics")
        family._token = "0" * 40
        assert "a" not in await family.pull()


async def test_alarms_ring_without_the_server_and_are_acknowledged_on_both_ends(dav, node, monkeypatch):
    monkeypatch.setattr("kvagents.framework.toolbox.mirror.MAX_WAIT_S", 0.1)
    monkeypatch.setattr(Machine, "secret", lambda _, name: {"password": "s3cret"})
    base, due = f"p{dav.host[10:]}", datetime.now(UTC).replace(microsecond=0) - timedelta(minutes=1)
    now, pills = due - timedelta(minutes=1), source(f"DTSTART:{due:%Y%m%dT%H%M%SZ} RRULE:FREQ=DAILY" + alarm())
    dav.put("pills.ics", pills)
    entries = {
        "": {"url": dav.url, "user": "me", "zone": "UTC", "interval": 0.2, "days": 2},
        "family": {"dest": base, "steps": [{"set": f"{base}.bell"}]},
    }
    async with live_agent(Cal(), node, entries, {"allow": dav.host}, wall=lambda: now) as agent:
        await agent.until(f"{base}.next", bool)
        dav.kill()
        await agent.error("family.source", "unreachable")
        now = due
        await agent.until(f"{base}.bell", True)
        await agent.kv.set(f"{base}.ack.all", True)
        await agent.until(f"{base}.bell", False)
        await agent.kv.set(f"{base}.local.Broken", "nonsense")
        await agent.kv.set(f"{base}.local.Dentist", source(START, "Dentist"))
        dav.start()
        await agent.until(f"{base}.source.Pills", lambda text: "ACKNOWLEDGED" in text)
        await agent.until(f"{base}.local.Dentist", None)
        await agent.error("family.local", "not_uploaded")
        assert "Dentist" in dav.phone.get(f"{ics.digest('Dentist')}.ics").text
        now = due + timedelta(days=1)
        await agent.until(f"{base}.bell", True)
        dav.put("pills.ics", pills.replace("END:VALARM", f"ACKNOWLEDGED:{now:%Y%m%dT%H%M%SZ}\nEND:VALARM"))
        await agent.until(f"{base}.bell", False)


async def test_a_feed_is_not_rewritten_for_new_stamps_nor_emptied_by_an_error_page(node):
    reply = Response(source(START).encode())
    with LocalServer(lambda got: Response(status=304) if "if-none-match" in got.headers else reply) as server:
        entries = {"waste": {"url": server.url, "zone": "UTC", "interval": 0.1}}
        async with live_agent(Cal(), node, entries, {"allow": server.host}) as agent:
            first = await agent.until("home.cal.waste.source.Pills", bool)
            reply = Response(b"<html>")
            await agent.error("waste.source", "bad_reply")
            reply = Response(source(START).replace("20260101", "20260202").encode(), headers={"ETag": '"1"'})
            await eventually(lambda: "if-none-match" in server.requests[-2].headers)
            await agent.error("waste.source", None)
            assert (await agent.kv.get("home.cal.waste.source.Pills")).value == first


@pytest.mark.parametrize("has_sync", [True, False])
async def test_servers_that_page_their_changes_or_have_no_reports(tmp_path, has_sync):
    def listing(names, more=""):
        etag = "<propstat><prop><getetag>1</getetag></prop></propstat>"
        members = "".join(f"<response><href>/{name}</href>{etag}</response>" for name in names)
        return Response(f'<multistatus xmlns="DAV:">{members}{more}</multistatus>'.encode(), 207)

    def answer(request):
        if request.method == "GET":
            return Response(source(START, request.path[1:]).encode())
        if has_sync and b"sync-collection" in request.body:
            token = "<sync-token>next</sync-token>"
            cut = "<response><href>/</href><status>HTTP/1.1 507 Insufficient Storage</status></response>"
            return listing("b", token) if b"next" in request.body else listing("a", cut + token)
        return listing("ab") if request.method == "PROPFIND" and not has_sync else Response(status=501)

    with LocalServer(answer) as server:
        async with HttpClient(Machine(tmp_path, options={"allow": parse_allowed(server.host)})) as http:
            collection = Collection(CalDavAccount(http, server.url, None), server.url)
            assert list(await collection.pull()) == list(await collection.pull()) == ["a", "b"]
        assert [request.method for request in server.requests].count("GET") == 2
