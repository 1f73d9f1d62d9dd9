"""Outgoing HTTP for agents. Only this module sends requests with httpx2.

URLs come from the tree, which many can write, so the machine decides where requests and credentials may go::

    options = (ALLOW,)                                      # on the agent kind: --allow HOST
    async with HttpClient(link.machine) as http:
        reply = await http.request("POST", "https://push.example/house", json={"message": text})

Credentials come from the secrets file and are looked up again for each redirect::

    push.example: {token: tk_123}                           # HTTPS on port 443; sent as a bearer token
    dav.lan:8443: {user: eva, password: s3cret, ca: /etc/ssl/house.pem}
    http://plug.lan: {user: admin, password: s3cret, auth: digest}      # plain HTTP has to be spelled out
    api.example: {headers: {X-Api-Key: abc}, query: {appid: abc}, key: abc}     # {secret:key} in a URL becomes abc

Error messages name the host only, because paths and queries often hold keys. Where a server repeats them in
its refusal, they are cut out.
"""

from __future__ import annotations

import logging
import re
import ssl
from collections.abc import Awaitable, Callable, Container, Iterable, Iterator, Mapping
from contextlib import aclosing
from dataclasses import dataclass, field
from datetime import UTC, datetime
from email.utils import parsedate_to_datetime
from typing import Any, Final, Self
from urllib.parse import quote, quote_plus, unquote, urlsplit

import anyio
import httpx2
import msgspec

from kvagents.framework.errors import Failed, shown
from kvagents.framework.machine import Machine
from kvagents.framework.toolbox.origins import ALLOW, Origin, is_allowed
from kvagents.framework.toolbox.tcp import DISCARD_AT_CLOSE
from kvagents.framework.toolbox.text import one_line
from kvagents.framework.toolbox.tls import context_from_secrets
from kvnode.data.clock import SYSTEM
from kvnode.data.system.redact import SHORTEST, keys_in_url
from kvnode.data.system.versions import software
from kvnode.transport.names import NAME_CHECK_S, failed_lookup, why_unresolved

TIMEOUT_S: Final = 30.0
"""The time limit for a whole request, including redirects and the body."""
MAX_BYTES: Final = 4 << 20
"""The size limit of a body, after decompression."""
MAX_REDIRECTS: Final = 5
MAX_RETRY_AFTER_S: Final = 86_400.0
MAX_EXCERPT: Final = 200
"""Characters of an error page that a message quotes."""
SHORTEST_KEY: Final = 10
"""A shorter element of a path, such as ``write``, is taken for a word of the message."""

EachLine = Callable[[bytes], Awaitable[None]]

_LOOPBACK: Final = ("127.0.0.1", "::1", "localhost")
_PLACEHOLDER: Final = re.compile(rb"(?:\{|%7B)secret(?::|%3A)(\w+)(?:\}|%7D)")
_HEADER: Final = re.compile(r"[\w!#$%&'*+.^`|~-]+\n[\t -~]*", re.ASCII)

for _name in ("httpx2", "httpcore2"):  # they log whole URLs and headers
    logging.getLogger(_name).setLevel(logging.WARNING)


@dataclass(frozen=True, slots=True)
class Reply:
    """A complete response. `url` is the one that answered, after redirects. Header names are case-insensitive."""

    status: int
    url: str = field(repr=False)
    headers: Mapping[str, str] = field(repr=False)
    body: bytes = field(repr=False)

    def json(self) -> Any:
        """The body as JSON. Raises :class:`HttpError`."""
        try:
            return msgspec.json.decode(self.body.removeprefix(b"\xef\xbb\xbf"))
        except (ValueError, msgspec.DecodeError, RecursionError):
            what = {b"": "empty", b"<": "HTML or XML, not JSON"}.get(self.body.lstrip()[:1], "not valid JSON")
            raise HttpError("bad_reply", f"the reply from {Origin.of(self.url)} is {what}", self) from None


class HttpError(Failed):
    """A request failed. `reply` is the server's answer if there was one, `retry_after_s` the pause it asked for."""

    def __init__(self, code: str, message: str, reply: Reply | None = None, retry_after_s: float | None = None) -> None:
        super().__init__(code, message)
        self.reply = reply
        self.retry_after_s = retry_after_s

    @property
    def is_temporary(self) -> bool:
        """True if the same request may succeed later."""
        return self.code in ("unreachable", "timeout", "rate_limited", "server_error")


def retry_after(headers: Mapping[str, str], now: datetime) -> float | None:
    """The seconds that Retry-After asks for, at most a day. A date is compared with the server's own clock."""
    text = headers.get("retry-after", "").strip()
    if re.fullmatch(r"[0-9]+(\.[0-9]+)?", text):
        return min(float(text), MAX_RETRY_AFTER_S)
    until = _date(text)
    if until is None:
        return None
    return min(max((until - (_date(headers.get("date", "")) or now)).total_seconds(), 0.0), MAX_RETRY_AFTER_S)


def _date(text: str) -> datetime | None:
    try:
        date = parsedate_to_datetime(text)
    except (ValueError, OverflowError):
        return None
    return date if date.tzinfo else date.replace(tzinfo=UTC)


class HttpClient:
    """Sends requests to the hosts that ``--allow`` names. It keeps connections open, and uses no cookies or proxy.

    It never retries. After a Retry-After, requests to that server fail without being sent until the time is up.
    `hidden` are further texts that no error may quote.
    """

    def __init__(
        self, machine: Machine, *, clock: Callable[[], float] = anyio.current_time, hidden: Iterable[str] = ()
    ) -> None:
        self._hidden = list(hidden)
        self._machine = machine
        self._clock = clock
        self._pools: dict[tuple[str, str], httpx2.AsyncClient] = {}
        self._paused_until: dict[Origin, float] = {}

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        with anyio.move_on_after(1, shield=True):
            while self._pools:
                await self._pools.popitem()[1].aclose()

    async def request(
        self,
        method: str,
        url: str,
        *,
        params: Mapping[str, Any] | None = None,
        headers: Mapping[str, str] | None = None,
        content: bytes | str | None = None,
        json: Any = None,
        user: str | None = None,
        accept: Container[int] = (),
        timeout_s: float = TIMEOUT_S,
        max_bytes: int = MAX_BYTES,
        each_line: EachLine | None = None,
    ) -> Reply:
        """Send a request and read the reply. Raises :class:`HttpError` unless its status is 2xx or in `accept`.

        `user` is the login name if the secrets file has only a password. `headers` are not sent on to another server
        after a redirect, except for Accept, Content-Type and Depth. `each_line` gets the lines of a successful reply as
        they arrive; `max_bytes` then limits one line.
        """
        origin = self.check(url)
        target = httpx2.URL(url).copy_merge_params(params) if params else httpx2.URL(url)
        sent = {name.lower(): value for name, value in (headers or {}).items()}
        if json is not None:
            content, sent = msgspec.json.encode(json), {"content-type": "application/json", **sent}
        with anyio.move_on_after(timeout_s):
            for hop in range(MAX_REDIRECTS + 1):
                secret = self.secret(origin)
                request = _build(method, target if hop else _fill(target, secret), sent, content, secret)
                try:
                    status, received, body = await self._send(origin, request, secret, user, max_bytes, each_line)
                except (httpx2.HTTPError, httpx2.InvalidURL, OSError, UnicodeError) as error:
                    raise self._failure(origin, error, url) from None
                reply = Reply(status, str(target), received, body)
                if 200 <= status < 300 or status in accept:
                    return reply
                if status not in (301, 302, 303, 307, 308) or "location" not in received:
                    raise self._refusal(origin, reply, url)
                target = request.url.join(received["location"])
                previous, origin = origin, self.check(str(target), redirected_by=origin)
                if origin != previous:
                    sent = {name: sent[name] for name in ("accept", "content-type", "depth") if name in sent}
                    carried = f"{target} {content!r}"
                    if _redact(carried, secret) != carried and secret != self.secret(origin):
                        raise HttpError("redirect", f"{previous} redirects to {origin}, which would get its secret")
                if status == 303:
                    method, content = "GET", None
            raise HttpError("redirect", f"{origin} redirects more than {MAX_REDIRECTS} times")
        reason = await why_unresolved(origin.host, NAME_CHECK_S)
        raise HttpError("timeout", reason or f"{origin} did not answer within {timeout_s:g} s")

    def secret(self, origin: Origin) -> Mapping[str, Any]:
        """The entry of the secrets file for a server. Raises :class:`HttpError`."""
        try:
            exact, bare = self._machine.secret(f"{origin.scheme}://{origin}"), self._machine.secret(str(origin))
        except Failed as error:
            raise HttpError(error.code, error.message) from None
        if bare and not exact and origin.scheme == "http" and origin.host not in _LOOPBACK:
            advice = f"use https, or name its entry in the secrets file http://{origin}"
            raise HttpError("secrets", f"the secret for {origin} would be sent unencrypted: {advice}")
        secret = exact or bare
        if not all(isinstance(secret.get(key, {}), dict) for key in ("headers", "query")):
            raise HttpError("secrets", f"headers and query of {origin} in the secrets file must be maps")
        return secret

    def quoted(self, text: str, url: str, origin: Origin) -> str:
        """The start of what `origin` has replied to a request for `url`, without that address or any secret."""
        path = urlsplit(url).path.rstrip("/")
        hidden = [path, *keys_in_url(url), *self._hidden]
        hidden += [element for element in path.split("/") if len(element) >= SHORTEST_KEY]
        texts = {f"text {number}": unquote(part) for number, part in enumerate(hidden) if len(part) >= SHORTEST}
        secrets = {"address": texts, "asked": dict(self.secret(Origin.of(url))), "replied": dict(self.secret(origin))}
        return excerpt(text.replace("\\/", "/"), secrets)

    def check(self, url: str, redirected_by: Origin | None = None) -> Origin:
        """The server of a URL. Raises :class:`HttpError` if it must not be contacted now."""
        prefix = f"redirect from {redirected_by}: " if redirected_by else ""
        try:
            origin = Origin.of(url)
        except ValueError as error:
            raise HttpError("bad_url", f"{prefix}{error}") from None
        if not is_allowed(origin, self._machine.options.get(ALLOW.key, ())):
            raise HttpError("not_allowed", f"{prefix}{origin} is not allowed: start the agent with --allow {origin}")
        if redirected_by and (redirected_by.scheme, origin.scheme) == ("https", "http"):
            raise HttpError("redirect", f"{redirected_by} redirects from HTTPS to plain HTTP")
        if origin in self._paused_until and (left_s := self._paused_until[origin] - self._clock()) > 0:
            raise HttpError("rate_limited", f"{origin} asked for a pause, {left_s:.0f} s remain", None, left_s)
        return origin

    def _pool(self, scheme: str, ca: str) -> httpx2.AsyncClient:
        if (scheme, ca) not in self._pools:
            try:  # loading the system's certificates is slow, and plain HTTP needs none
                plain = scheme == "http"
                tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT) if plain else context_from_secrets(ca)
            except Failed as error:
                raise HttpError(error.code, error.message) from None
            transport = httpx2.AsyncHTTPTransport(verify=tls, trust_env=False, socket_options=[DISCARD_AT_CLOSE])
            unlimited = httpx2.Timeout(None)  # request() limits the total time
            self._pools[scheme, ca] = httpx2.AsyncClient(transport=transport, trust_env=False, timeout=unlimited)
        return self._pools[scheme, ca]

    async def _send(
        self,
        origin: Origin,
        request: httpx2.Request,
        secret: Mapping[str, Any],
        user: str | None,
        max_bytes: int,
        each_line: EachLine | None,
    ) -> tuple[int, Mapping[str, str], bytes]:
        pool, body = self._pool(origin.scheme, str(secret.get("ca", ""))), bytearray()
        # The login is driven from here because httpx2 would read the body of a challenge without a limit.
        login = _login(secret, user).auth_flow(request)
        attempt: httpx2.Request | None = next(login)
        while attempt is not None:
            response = await pool.send(attempt, stream=True)
            pool.cookies.clear()
            body.clear()
            async with aclosing(response.aiter_bytes()) as chunks:
                async for chunk in chunks:
                    body += chunk
                    if each_line is not None and response.is_success:
                        *lines, body[:] = body.split(b"\n")
                        for line in lines:
                            await each_line(bytes(line))
                    if len(body) > max_bytes:
                        raise HttpError("too_large", f"the reply from {origin} is larger than {max_bytes} bytes")
            try:
                attempt = login.send(response)
            except StopIteration:
                attempt = None
        return response.status_code, response.headers, bytes(body)

    def _failure(self, origin: Origin, error: Exception, url: str) -> HttpError:
        reason = failed_lookup(origin.host, error) or self.quoted(str(error), url, origin)
        return HttpError("unreachable", f"the request to {origin} failed: {reason or 'the connection was closed'}")

    def _refusal(self, origin: Origin, reply: Reply, url: str) -> HttpError:
        codes = {401: "unauthorized", 403: "unauthorized", 408: "timeout", 429: "rate_limited"}
        code = codes.get(reply.status, "server_error" if reply.status >= 500 else "rejected")
        pause_s = retry_after(reply.headers, SYSTEM.now())
        if pause_s:
            self._paused_until[origin] = self._clock() + pause_s
        message = f"{origin} answered {reply.status} {httpx2.codes.get_reason_phrase(reply.status)}".rstrip()
        text = self.quoted(reply.body.decode(errors="replace"), url, origin)
        if text and text[0] != "<":
            message += f": {text}"
        if reply.status == 401:
            message += "; check its login in the secrets file"
        return HttpError(code, message, reply, pause_s)


def _fill(url: httpx2.URL, secret: Mapping[str, Any]) -> httpx2.URL:
    """Replace ``{secret:KEY}`` in the path and query."""

    def value(match: re.Match[bytes]) -> bytes:
        key = match[1].decode()
        if key not in secret:
            raise HttpError("secrets", f"the secrets file has no {key} for {Origin.of(str(url))}")
        return quote(str(secret[key]), safe=":").encode()

    return url.copy_with(raw_path=_PLACEHOLDER.sub(value, url.raw_path))


def _build(
    method: str, url: httpx2.URL, headers: Mapping[str, str], content: bytes | str | None, secret: Mapping[str, Any]
) -> httpx2.Request:
    sent = {"user-agent": f"kvnode/{software()}", "accept": "*/*", "accept-encoding": "gzip", **headers}
    if "token" in secret:
        token = str(secret["token"]).strip()
        if not (token.isascii() and token.isprintable()):
            raise HttpError("secrets", f"the token for {url.host} in the secrets file must be one line of ASCII")
        sent["authorization"] = f"Bearer {token}"
    sent |= {str(name).lower(): str(value) for name, value in secret.get("headers", {}).items()}
    sent = {name: value.strip() for name, value in sent.items()}
    for name, value in sent.items():
        if name in ("host", "content-length", "transfer-encoding"):
            raise HttpError("bad_header", f"the header {name} cannot be set")
        if not _HEADER.fullmatch(f"{name}\n{value}"):
            raise HttpError("bad_header", f"the header {shown(name)} must be one line of ASCII")
    if "query" in secret:
        url = url.copy_merge_params(secret["query"])
    return httpx2.Request(method, url, headers=sent, content=content)


def _login(secret: Mapping[str, Any], user: str | None) -> httpx2.Auth:
    if "password" not in secret:
        return httpx2.Auth()
    scheme = httpx2.DigestAuth if secret.get("auth") == "digest" else httpx2.BasicAuth
    return scheme(str(secret.get("user", user or "")), str(secret["password"]))


def _secret_texts(secret: Mapping[str, Any]) -> Iterator[str]:
    for key, value in secret.items():
        if isinstance(value, dict):
            yield from _secret_texts(value)
        elif key not in ("user", "ca", "auth") and (text := str(value).strip()):
            yield from (text, quote(text), quote(text, safe=":"), quote_plus(text))


def _redact(text: str, secret: Mapping[str, Any]) -> str:
    for hidden in sorted(_secret_texts(secret), key=len, reverse=True):
        text = text.replace(hidden, "***")
    return text


def excerpt(text: str, secret: Mapping[str, Any]) -> str:
    """The start of a server's text as one printable line, without secrets that it echoes."""
    text = re.sub(r"Basic [\w+/=]{8,}", "Basic ***", _redact(text, secret))[:MAX_EXCERPT]
    return one_line(text)
