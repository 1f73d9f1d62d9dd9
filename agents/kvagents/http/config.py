"""The configuration of the ``http`` agent. Pure.

An entry with its own ``url`` or ``service`` is a request. It and the entries below it select values from the reply.
"""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta, tzinfo
from typing import Any, Final

from kvagents.framework import (
    STALE_HEARTBEATS,
    AttributeProblem,
    Checker,
    Config,
    Input,
    Plan,
    Problem,
    attribute_errors,
    plan_bindings,
    read_input,
    read_meaning,
    read_path,
)
from kvagents.framework.planning.time_attributes import seconds_of, zone_of
from kvagents.framework.toolbox.http_client import TIMEOUT_S
from kvagents.framework.toolbox.origins import Origin
from kvagents.http.fields import Field, Selector, parse_field
from kvagents.http.services import HOUR, SERVICES, Quantity
from kvnode.core.path import Path

HINT: Final = '{"service": "energy-charts", "market": "DE-LU", "dest": "home.tariff.buy"}'
DEFAULT_INTERVAL_S: Final = 60.0
MIN_INTERVAL_S: Final = 0.1
WINDOW_S: Final = 72 * HOUR
"""The time from ``{start}`` to ``{end}`` in a URL."""
_PARAMETERS: Final = frozenset(key for service in SERVICES.values() for key in service.needs)


@dataclass(frozen=True, slots=True)
class Request:
    """A request and its schedule. With a `body`, which is JSON, it is a POST."""

    url: str
    body: str | None = None
    headers: tuple[tuple[str, str], ...] = ()
    zone: tzinfo | None = None
    interval_s: float = DEFAULT_INTERVAL_S
    min_interval_s: float = MIN_INTERVAL_S
    timeout_s: float = TIMEOUT_S
    error: Field | None = None
    narrow: Callable[[Any, str | None], Any] | None = None
    site: str | None = None
    quota_code: bytes | None = None

    def relevant(self, document: Any) -> Any:
        """The part of a reply that this request is about. Raises :class:`Failed`."""
        return document if self.narrow is None else self.narrow(document, self.site)

    def url_at(self, now: datetime) -> str:
        """The URL with its time placeholders filled in."""
        start = int(now.timestamp() // HOUR - 1) * HOUR
        today = now.astimezone(self.zone or UTC).date()
        end = start + WINDOW_S
        url = self.url
        times = {"start": start, "end": end, "start_ms": start * 1000, "end_ms": end * 1000}
        for name, value in {**times, "today": today, "tomorrow": today + timedelta(days=1)}.items():
            url = url.replace(f"{{{name}}}", str(value))
        return url


@dataclass(frozen=True, slots=True)
class Value:
    """One value or forecast. `current` is where a forecast's value for the present goes."""

    selector: Selector
    input: Input
    current: Path | None = None


@dataclass(frozen=True, slots=True)
class Resource:
    """A request with the values that are taken from its reply."""

    request: Request
    values: tuple[Value, ...]


def plan(config: Config, checker: Checker) -> Plan[Resource]:
    """One binding for each request, however many values it feeds."""
    parents = {above for path in config for above in config.chain(path)[:-1]}
    entries = plan_bindings(config, checker, lambda config, path: _read_entry(config, path, path in parents), HINT)
    values: dict[tuple[Path, Request], list[Value]] = defaultdict(list)
    writers: dict[Path, Path] = {}
    problems = list(entries.problems)
    for path, (owner, resource) in entries.bindings.items():
        for value in resource.values:
            if writers.setdefault(value.input.dest, path) == path:
                values[owner, resource.request].append(value)
            else:
                problems.append(Problem(path, f"{writers[value.input.dest]} writes {value.input.dest} too", "dest"))
    return Plan({owner: Resource(request, tuple(found)) for (owner, request), found in values.items()}, tuple(problems))


def _read_entry(config: Config, path: Path, has_children: bool) -> tuple[Path, Resource] | None:
    own = config.own(path)
    owner = max(filter(None, (config.above(path, "url"), config.above(path, "service"))), key=len, default=None)
    if owner is None:
        if has_children:
            return None
        raise AttributeProblem("url", "missing: give a url or a service")
    if path != owner and (misplaced := own.keys() & {"body", "headers", "interval", "timeout", *_PARAMETERS}):
        raise AttributeProblem(min(misplaced), "belongs in an entry that has its own url or service")
    wanted = _selected(config, path, owner, has_children)
    if not wanted:
        return None
    request = _read_request(config.inherited(owner))
    return owner, Resource(request, tuple(_read_value(config, at, request, what) for at, what in wanted.items()))


def _selected(config: Config, path: Path, owner: Path, has_children: bool) -> dict[Path, Quantity | None]:
    """Return the values that the entry at `path` takes from the request at `owner`. None is a plain field."""
    own, attributes = config.own(path), config.inherited(owner)
    if "service" not in attributes:
        return {path: None} if "field" in own or not has_children else {}
    quantities = SERVICES[attributes["service"]].quantities
    if "" in quantities:  # the service has only one
        return {path: quantities[""]} if "dest" in own or not has_children else {}
    if path == owner:  # it stands for all quantities that have no entry of their own
        if has_children and "dest" not in attributes:
            return {}
        return {path / (name,): quantity for name, quantity in quantities.items() if path / (name,) not in config}
    if path[-1] not in quantities:
        raise AttributeProblem("field", f"{attributes['service']} provides only {', '.join(quantities)}")
    return {path: quantities[str(path[-1])]}


def _read_request(attributes: Mapping[str, Any]) -> Request:
    body = attributes.get("body")
    if "service" in attributes:
        service = SERVICES[attributes["service"]]
        if missing := [key for key in service.needs if key not in attributes]:
            raise AttributeProblem(missing[0], f"missing: {attributes['service']} needs {', '.join(service.needs)}")
        body = body or service.body
        url = service.url(attributes)
        usual = Request(
            url,
            interval_s=service.interval_s,
            min_interval_s=service.min_interval_s,
            error=service.error,
            quota_code=service.quota_code,
        )
        if "field" not in attributes:
            usual = replace(usual, narrow=service.narrow, site=attributes.get("site"))
    else:
        usual = Request(attributes["url"])
    with attribute_errors("url"):
        Origin.of(usual.url)
    return replace(
        usual,
        body=None if body is None else json.dumps(body, default=str),
        headers=tuple(attributes.get("headers", {}).items()),
        zone=zone_of(attributes),
        interval_s=seconds_of(attributes, "interval", usual.interval_s, least=usual.min_interval_s),
        timeout_s=seconds_of(attributes, "timeout", usual.timeout_s, least=MIN_INTERVAL_S),
    )


def _read_value(config: Config, path: Path, request: Request, quantity: Quantity | None) -> Value:
    attributes, input = config.inherited(path), read_input(config, path)
    if input is None:
        raise AttributeProblem("dest", "missing: give the path to write the value to")
    given: dict[str, Any] = {key: parse_field(attributes[key]) for key in ("field", "time") if key in attributes}
    given |= {key: attributes[key] for key in ("timing", "fill") if key in attributes}
    if "step" in attributes:
        given["step"] = round(seconds_of(attributes, "step", 0, least=1))
    numeric = attributes.get("type") == "number" or (input.converter.is_linear and not input.converter.pairs)
    selector = replace(
        quantity.selector if quantity else Selector(()), zone=zone_of(attributes), numeric=numeric, **given
    )
    if quantity and not attributes.keys() & {"kind", "unit"}:
        kind, unit = read_meaning({"kind": quantity.kind, "unit": quantity.unit})
        input = replace(input, kind=kind, unit=unit)
    if "stale_after" not in attributes:  # a forecast says by itself which times it covers
        longest_s = max(request.interval_s, input.filter.heartbeat_s)
        input = replace(input, stale_after_s=longest_s * STALE_HEARTBEATS if selector.time is None else None)
    current = read_path(config, path, "current")
    if current == input.dest:
        raise AttributeProblem(
            "current", "must differ from dest; give the present value its own path, such as home.price_now"
        )
    return Value(selector, input, current)
