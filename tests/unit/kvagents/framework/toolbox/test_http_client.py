"""Outgoing HTTP, against servers on the loopback interface."""

import gzip
import json
import logging
import socket
import ssl
import subprocess
import threading
from datetime import UTC, datetime
from types import SimpleNamespace

import asyncclick as click
import pytest

from kvagents.framework.cli.run_options import params_of
from kvagents.framework.machine import Machine
from kvagents.framework.running.run import machine_of
from kvagents.framework.testing.http_server import LocalServer, Response
from kvagents.framework.toolbox.http_client import HttpClient, HttpError, retry_after
from kvagents.framework.toolbox.origins import ALLOW, Origin, is_allowed, parse_allowed

pytestmark = pytest.mark.anyio


@pytest.fixture
def anyio_backend():
    return "asyncio"


@pytest.fixture
def server():
    with LocalServer(lambda request: Response({"ok": True})) as made:
        yield made


@pytest.fixture
def other():
    with LocalServer(lambda request: Response("other")) as made:
        yield made


@pytest.fixture
def client(tmp_path):
    def make(*servers, secrets=None, **options):
        (tmp_path / "secrets.yaml").touch(0o600)
        (tmp_path / "secrets.yaml").write_text(json.dumps(secrets or {}))
        allowed = {"allow": parse_allowed(",".join(server.host for server in servers))} if servers else {}
        return HttpClient(Machine(tmp_path, options=allowed), **options)

    return make


async def failure(http, url, **options):
    with pytest.raises(HttpError) as caught:
        (await http.request("GET", url, **options)).json()
    return caught.value


def redirect(url, status=302):
    return lambda request: Response(status=status, headers={"Location": url})


@pytest.mark.parametrize(
    ("allow", "url", "expected"),
    [
        ("A.example", "https://a.EXAMPLE/x", True),
        ("a.example", "http://a.example:8080", False),
        ("b.example, a.example:8080", "http://a.example:8080", True),
        ("a.example", "https://a.example.b.example", False),
        ("https://a.example/", "http://a.example", False),
        ("*.a.example", "https://p1.a.example", True),
        ("*.a.example", "https://nota.example", False),
        ("[::1]:81", "http://[::1]:81", True),
    ],
)
def test_allow_matches_host_and_port(allow, url, expected):
    assert is_allowed(Origin.of(url), parse_allowed(allow)) is expected


@pytest.mark.parametrize("url", ["a.example", "ftp://a.example", "http://u:p@a.example", "http://a:0", "http://a/\n"])
def test_invalid_urls_are_refused(url):
    with pytest.raises(ValueError, match="URL"):
        Origin.of(url)


async def test_allow_can_be_repeated():
    kind = SimpleNamespace(kind="toy", options=(ALLOW,))
    command = click.Command("toy", params=list(params_of(kind)))
    context = await command.make_context("toy", ["house", "--allow", "a:1", "--allow", "b:2"])
    assert machine_of(kind, "house", context.params).options == {"allow": {("a", 1), ("b", 2)}}


async def test_nothing_is_allowed_by_default(client, server):
    async with client() as http:
        assert f"--allow {server.host}" in (await failure(http, server.url)).message
    assert not server.requests


async def test_redirects_are_checked_and_limited(client, server, other):
    async with client(server) as http:
        for target, code in ((other.url, "not_allowed"), ("/again", "redirect"), (f"ftp://{other.host}", "bad_url")):
            server.answer = redirect(target)
            assert (await failure(http, server.url)).code == code
    assert not other.requests


async def test_secrets_reach_only_their_host(client, server, other):
    secret = {"token": "t0ken", "key": "a/b", "query": {"id": "qq"}, "headers": {"X-Key": "hh"}}
    server.answer = redirect(other.url, 307)
    async with client(server, other, secrets={server.host: secret}) as http:
        reply = await http.request("PUT", server.url + "/{secret:key}?a=1", json=[1], headers={"X-Own": "1"})
        server.answer = redirect(f"{other.url}?id=qq")
        assert (await failure(http, server.url)).code == "redirect"
    first, (second,) = server.requests[0], other.requests
    assert (first.path, first.query) == ("/a%2Fb", {"a": "1", "id": "qq"})
    assert (first.headers["authorization"], first.headers["x-key"]) == ("Bearer t0ken", "hh")
    assert not second.headers.keys() & {"authorization", "x-key", "x-own"}
    assert (second.method, second.body, second.query, reply.json()) == ("PUT", b"[1]", {}, "other")


def test_secrets_need_https_unless_their_entry_says_http(client):
    http = client(secrets={"a.example": {"token": "a"}, "http://b.example": {"token": "b"}})
    assert http.secret(Origin.of("http://b.example")) == {"token": "b"}
    with pytest.raises(HttpError, match="unencrypted"):
        http.secret(Origin.of("http://a.example"))


@pytest.mark.parametrize(("auth", "start"), [("basic", "Basic ZXZhOnB3"), ("digest", 'Digest username="eva"')])
async def test_password_login(client, server, auth, start):
    challenge = Response(b"who?", 401, {"WWW-Authenticate": 'Digest realm="r", nonce="n", qop="auth"'})
    server.answer = lambda r: Response(r.headers["authorization"]) if "authorization" in r.headers else challenge
    async with client(server, secrets={server.host: {"password": "pw", "auth": auth}}) as http:
        assert (await http.request("GET", server.url, user="eva")).json().startswith(start)


@pytest.mark.parametrize(("token", "code"), [("wrong", "unauthorized"), ("two\nlines", "secrets")])
async def test_a_bad_token_points_to_the_secrets(client, server, token, code):
    server.answer = lambda request: Response(b"who?", 401)
    async with client(server, secrets={server.host: {"token": token}}) as http:
        error = await failure(http, server.url)
    assert error.code == code
    assert "secrets file" in error.message


async def test_errors_are_one_line_without_secrets(client, server, caplog):
    caplog.set_level(logging.DEBUG)
    server.answer = lambda request: Response(f"bad key\r\n\x1b{request.path}".encode(), 403)
    async with client(server, secrets={server.host: {"key": "s3cret"}}) as http:
        error = await failure(http, server.url + "/{secret:key}")
        assert (await http.request("GET", server.url, accept=(403,))).status == 403
    assert error.message == f"{server.host} answered 403 Forbidden: bad key /***"
    assert not error.is_temporary
    assert "s3cret" not in caplog.text


@pytest.mark.parametrize("headers", [{"Title": "a\r\nX: b"}, {"A: b": "c"}, {"Host": "b.example"}])
async def test_text_cannot_add_a_header(client, server, headers):
    async with client(server) as http:
        assert (await failure(http, server.url, headers=headers)).code == "bad_header"
    assert not server.requests


@pytest.mark.parametrize(
    ("response", "words"),
    [
        (Response(gzip.compress(bytes(5 << 20)), headers={"Content-Encoding": "gzip"}), "larger than"),
        (Response(b"[1", headers={"Content-Length": "9"}), "failed"),
        (Response(b"[" * 100_000), "not valid JSON"),
        (Response(b"<html>"), "HTML"),
        (Response(), "empty"),
        (None, "failed"),
    ],
)
async def test_bad_replies(client, server, response, words):
    server.answer = lambda request: response
    async with client(server) as http:
        assert words in (await failure(http, server.url)).message


async def test_a_silent_server_times_out(client, server):
    done = threading.Event()
    server.answer = lambda request: done.wait() and None
    async with client(server) as http:
        error = await failure(http, server.url, timeout_s=0.2)
    done.set()
    assert (error.code, error.is_temporary) == ("timeout", True)


async def test_a_request_that_was_given_up_is_reset(client):
    """After an orderly close, the kernel would go on trying to deliver it."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        host = f"127.0.0.1:{listener.getsockname()[1]}"
        async with client(SimpleNamespace(host=host)) as http:
            await failure(http, f"http://{host}", timeout_s=0.5)
        with listener.accept()[0] as connection, pytest.raises(ConnectionError):
            connection.send(b"HTTP/1.1 200 OK")


async def test_nothing_is_sent_during_retry_after(client, server):
    clock = SimpleNamespace(now=0)
    server.answer = lambda request: Response(status=429, headers={"Retry-After": "120"})
    async with client(server, clock=lambda: clock.now) as http:
        for clock.now, left_s, sent in ((0, 120, 1), (100, 20, 1), (120, 120, 2)):
            assert ((await failure(http, server.url)).retry_after_s, len(server.requests)) == (left_s, sent)


@pytest.mark.parametrize(("text", "s"), [("Fri, 01 Jan 2027 00:01:00 GMT", 60), ("9" * 400, 86_400), ("soon", None)])
def test_retry_after_formats(text, s):
    assert retry_after({"retry-after": text}, datetime(2027, 1, 1, tzinfo=UTC)) == s


@pytest.fixture
def certificate(tmp_path):
    command = (
        "openssl req -x509 -newkey ed25519 -nodes -subj /CN=t -addext subjectAltName=IP:127.0.0.1 -keyout k -out c"
    )
    subprocess.run(command.split(), cwd=tmp_path, check=True, capture_output=True)
    return str(tmp_path / "c"), str(tmp_path / "k")


@pytest.mark.needs("openssl")
async def test_https_is_verified_and_never_downgraded(client, other, certificate):
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(*certificate)
    with LocalServer(redirect(other.url), tls=tls) as server:
        async with client(server) as http:
            assert "certificate verify failed" in (await failure(http, server.url)).message
        async with client(server, other, secrets={server.host: {"ca": certificate[0]}}) as http:
            assert "to plain HTTP" in (await failure(http, server.url)).message
