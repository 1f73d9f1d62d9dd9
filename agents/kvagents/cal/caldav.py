"""A small CalDAV client: discovery (RFC 4791, 6764), incremental sync (RFC 6578) and conditional writes."""

from __future__ import annotations

from collections.abc import Container
from contextlib import suppress
from datetime import datetime
from typing import Final, NamedTuple
from urllib.parse import unquote, urljoin, urlsplit
from xml.etree.ElementTree import Element, ParseError, fromstring
from xml.sax.saxutils import escape

from kvagents.cal import ics
from kvagents.framework import Failed, shown
from kvagents.framework.toolbox.http_client import HttpClient, HttpError, Reply
from kvagents.framework.toolbox.origins import Origin

MULTIGET: Final = 50
MAX_PAGES: Final = 1000
MAX_EDITS: Final = 3
"""Attempts to change an event that someone else keeps changing."""
_NS: Final = {"d": "DAV:", "c": "urn:ietf:params:xml:ns:caldav"}
_DISCOVER: Final = (
    "<d:prop><d:resourcetype/><d:displayname/><d:current-user-principal/><c:calendar-home-set/>"
    "<c:supported-calendar-component-set/></d:prop>"
)
_ETAG: Final = "<d:prop><d:getetag/></d:prop>"
_UNSUPPORTED: Final = (400, 403, 404, 405, 409, 410, 412, 415, 422, 501)


def _text(element: Element, path: str) -> str:
    return element.findtext(path, "", _NS).strip()


class Multistatus(NamedTuple):
    """The responses by absolute URL, and the sync token if there is one."""

    responses: dict[str, Element]
    token: str


class CalDavAccount:
    """A CalDAV account. All methods raise Failed."""

    def __init__(self, http: HttpClient, url: str, user: str | None) -> None:
        self._http = http
        self._url = url
        self._user = user

    async def request(
        self, method: str, url: str, headers: dict[str, str], body: bytes | None = None, accept: Container[int] = ()
    ) -> Reply:
        """Send a request as the account's user."""
        return await self._http.request(
            method, url, headers=headers, content=body, user=self._user, accept=accept, max_bytes=ics.MAX_BYTES
        )

    async def query(self, url: str, tag: str, content: str, depth: int) -> Multistatus:
        """Send a PROPFIND or REPORT."""
        body = f'<?xml version="1.0"?><{tag} xmlns:d="DAV:" xmlns:c="{_NS["c"]}">{content}</{tag}>'
        headers = {"depth": str(depth), "content-type": "application/xml; charset=utf-8"}
        reply = await self.request("PROPFIND" if tag == "d:propfind" else "REPORT", url, headers, body.encode())
        with suppress(ParseError, ValueError, LookupError):
            root = fromstring(reply.body)  # noqa: S314  # expat limits entity expansion and loads nothing external
            if root.tag == "{DAV:}multistatus":
                for href in root.iterfind(".//d:href", _NS):
                    href.text = urljoin(reply.url, (href.text or "").strip())
                responses = {_text(one, "d:href"): one for one in root.iterfind("d:response", _NS)}
                return Multistatus(responses, _text(root, "d:sync-token"))
        raise HttpError("bad_reply", f"the reply from {Origin.of(url)} is not CalDAV", reply)

    async def probe(self, url: str, tag: str, content: str) -> Multistatus | None:
        """Like :meth:`query`, but return None if the server does not support the request."""
        try:
            return await self.query(url, tag, content, 0)
        except HttpError as error:
            if error.reply is None or not (error.code == "bad_reply" or error.reply.status in _UNSUPPORTED):
                raise
            return None

    async def calendars(self) -> dict[str, str]:
        """The names of the calendars by URL. The account's URL may be that of the server, a user or a calendar."""
        for url in (self._url, urljoin(self._url, "/.well-known/caldav")):
            if (found := await self.probe(url, "d:propfind", _DISCOVER)) is None:
                continue
            if calendars := _calendars(found):
                return calendars
            if principals := _links(found, "d:current-user-principal"):
                found = await self.query(principals[0], "d:propfind", _DISCOVER, 0)
            if homes := _links(found, "c:calendar-home-set"):
                for home in homes:
                    calendars |= _calendars(await self.query(home, "d:propfind", _DISCOVER, 1))
                return calendars
        raise Failed("no_calendar", f"found no CalDAV account at {Origin.of(self._url)}; check URL, user and password")

    async def open(self, name: str) -> Collection:
        """The calendar whose display name, or else the last part of whose URL, is `name`."""
        calendars = await self.calendars()
        urls = [url for url, title in calendars.items() if title.casefold() == name.casefold()]
        if len(urls) > 1:
            raise Failed("no_calendar", f"several calendars are named {shown(name)}; set url to that of one")
        if urls := urls or [url for url in calendars if _basename(url) == name]:
            return Collection(self, urls[0])
        known = ", ".join(map(shown, list(calendars.values())[:20])) or "none"
        raise Failed("no_calendar", f"there is no calendar {shown(name)}; the server has {known}")


def _basename(url: str) -> str:
    return unquote(url.rstrip("/").rpartition("/")[2])


def _links(found: Multistatus, name: str) -> list[str]:
    return [href.text or "" for one in found.responses.values() for href in one.iterfind(f".//{name}/d:href", _NS)]


def _calendars(found: Multistatus) -> dict[str, str]:
    return {
        url: _text(one, ".//d:displayname") or _basename(url)
        for url, one in found.responses.items()
        if one.find(".//d:resourcetype/c:calendar", _NS) is not None
        and "VEVENT" in ([kind.get("name") for kind in one.iterfind(".//c:comp", _NS)] or ["VEVENT"])
    }


class Collection:
    """One calendar on a server. Call :meth:`pull` before and after changing it."""

    def __init__(self, server: CalDavAccount, url: str) -> None:
        self._server = server
        self._url = url.rstrip("/") + "/"
        self._token = ""
        self._etags: dict[str, str] = {}
        self._fetched: dict[str, tuple[str, dict[str, str]]] = {}
        """By URL: the ETag, and the sources by UID."""
        self._urls: dict[str, str] = {}

    async def pull(self) -> dict[str, str]:
        """All sources by UID. Only changes are transferred, and an interrupted pull resumes."""
        await self._list()
        self._fetched = {url: held for url, held in self._fetched.items() if self._etags.get(url) == held[0]}
        missing = [url for url in self._etags if url not in self._fetched]
        size = sum(len(text) for _, sources in self._fetched.values() for text in sources.values())
        for start in range(0, len(missing), MULTIGET):
            ics.check_size(len(self._etags), size)
            size += await self._fetch(missing[start : start + MULTIGET])
        self._urls = {uid: url for url, (_, sources) in self._fetched.items() for uid in sources}
        return {uid: self._fetched[url][1][uid] for uid, url in self._urls.items()}

    async def _list(self) -> None:
        for _ in range(MAX_PAGES):
            ask = f"<d:sync-token>{escape(self._token)}</d:sync-token><d:sync-level>1</d:sync-level>{_ETAG}"
            page = await self._server.probe(self._url, "d:sync-collection", ask)
            if page is None and self._token:  # expired
                self._token = ""
                continue
            page = page or await self._server.query(self._url, "d:propfind", _ETAG, 1)
            if not self._token:
                self._etags.clear()
            for url, one in page.responses.items():
                if " 404" in _text(one, "d:status"):
                    self._etags.pop(url, None)
                elif (etag := _text(one, ".//d:getetag")) and not url.endswith("/") and f"{url}/" != self._url:
                    self._etags[url] = etag
            self._token = page.token
            ics.check_size(len(self._etags))
            if not any(" 507" in _text(one, "d:status") for one in page.responses.values()):
                return
        raise Failed("bad_reply", f"the server's list of changes has more than {MAX_PAGES} pages")

    async def _fetch(self, urls: list[str]) -> int:
        hrefs = "".join(f"<d:href>{escape(urlsplit(url).path)}</d:href>" for url in urls)
        found = await self._server.probe(
            self._url, "c:calendar-multiget", f"<d:prop><c:calendar-data/></d:prop>{hrefs}"
        )
        size = 0
        for url in urls:
            text = _text(found.responses[url], ".//c:calendar-data") if found and url in found.responses else ""
            body = b""
            if not text:
                reply = await self._server.request("GET", url, {}, accept=(404,))
                if reply.status == 404:
                    continue
                body = reply.body
            try:
                text = text or ics.decode(body)
                sources = ics.split(text)
            except Failed:  # kept, so that it is reported like any other broken event
                sources = {ics.digest(url): text}
            self._fetched[url] = self._etags[url], sources
            size += sum(map(len, sources.values()))
        return size

    async def _put(self, url: str, text: str, etag: str | None, accept: Container[int] = ()) -> Reply:
        headers = {"if-match": etag} if etag else {"if-none-match": "*"}
        headers["content-type"] = "text/calendar; charset=utf-8"
        return await self._server.request("PUT", url, headers, ics.encode(text), accept)

    async def store(self, uid: str, text: str) -> None:
        """Create or replace an event. An empty text deletes it."""
        url = self._urls.get(uid, f"{self._url}{ics.digest(uid)}.ics")
        if text:
            await self._put(url, text, self._etags.get(url))
        elif uid in self._urls:
            await self._server.request("DELETE", url, {"if-match": self._etags[url]}, accept=(404,))

    async def acknowledge(self, uid: str, time: datetime) -> None:
        """Acknowledge an event's alarms up to `time`, without overwriting a concurrent edit."""
        for _ in range(MAX_EDITS):
            if (url := self._urls.get(uid)) is None:
                return
            # The ETag is the listed one, because compressing proxies change that of a GET.
            text = ics.acknowledge(ics.decode((await self._server.request("GET", url, {})).body), time)
            if (await self._put(url, text, self._etags[url], (412,))).status != 412:
                return
            await self.pull()
        raise Failed("rejected", "the event keeps changing on the server")
