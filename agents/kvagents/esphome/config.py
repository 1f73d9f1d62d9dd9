"""Parses the entries: boards, single points below them, and the descriptions that the agent keeps of boards. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Any, Final, NamedTuple

from kvagents.esphome.identity import Identity
from kvagents.framework import (
    AttributeProblem,
    Config,
    Details,
    Input,
    Output,
    Plan,
    attribute_path,
    checker_for,
    plan_bindings,
    read_input,
    read_output,
)
from kvagents.framework.toolbox.adoption import device_of, element_of, expiry_of_sleeper, without_device
from kvnode.core.path import Path, typed
from kvnode.model.sources import PartOf

SCHEMA: Final = "agent-esphome"
PORT: Final = 6053
DISCOVERED: Final = Path(("@", "esphome", "discovered"))
KNOWN: Final = "known boards"
_ALWAYS_REPORT: Final = ("light", "fan", "climate")
"""The platforms whose silence means that a command was lost. Any other may be a template that only runs an action."""


class Channel(NamedTuple):
    """The flows of the point that the board's description calls `name`."""

    name: str
    input: Input | None
    output: Output | None
    sends_once: bool = False


class Board(NamedTuple):
    """A board, with its effective `attributes`. Its description, `announced`, is stored at `memory`.

    `entries` are those with its address. `namesakes` are the other bound boards with the name of its `identity`.
    """

    attributes: Mapping[str, Any]
    memory: Path
    announced: Mapping[str, Any]
    channels: tuple[Channel, ...]
    events: Path | None
    """The path below which its events are sent."""
    entries: tuple[str, ...] = ()
    identity: Identity | None = None
    namesakes: frozenset[Identity] = frozenset()

    @property
    def label(self) -> str:
        """Its name in messages and among the secrets."""
        return str(self.attributes.get("adopt_device") or self.attributes["host"])


class Search(NamedTuple):
    """Lists the boards that the `entries` do not adopt, and deletes the `unused` descriptions."""

    root: Path
    entries: Mapping[Path, Any]
    unused: tuple[Path, ...]
    is_enabled: bool


def read_plan(config: Config) -> Plan[Board | Search]:
    """Plan a binding for each board, and one for the search."""
    config = checker_for(SCHEMA).in_seconds(config)
    plan = plan_bindings(config, checker_for(SCHEMA), _read, '{"adopt_device": "porch"}')
    entries = {path: config.own(path) for path in config if KNOWN not in path}
    used = {board.memory for board in plan.bindings.values()}
    unused = tuple(path for path in config if KNOWN in path and path not in used and not plan.problems)
    is_enabled = bool(entries) and all(config.own(config.root).get(key, True) for key in ("discovery", "enabled"))
    search = {config.root / "discovering devices": Search(config.root, entries, unused, is_enabled)}
    return Plan({**_identified(plan.bindings), **(search if unused or is_enabled else {})}, plan.problems)


def _identified(boards: Mapping[Path, Board]) -> dict[Path, Board]:
    """Add to each board the identity that has to answer at its address."""
    users: dict[Path, list[str]] = {}
    for path, board in boards.items():
        users.setdefault(board.memory, []).append(str(path))
    stored = {path: Identity.stored_in(board.announced, users[board.memory]) for path, board in boards.items()}
    identified = {}
    for path, board in boards.items():
        own = stored[path]
        if own is not None and board.attributes.get("adopt_device", own.name) != own.name:
            own = None  # the owner has named another board
        namesakes = frozenset(one for one in stored.values() if one and own and one.name == own.name and one != own)
        identified[path] = board._replace(entries=tuple(users[board.memory]), identity=own, namesakes=namesakes)
    return identified


def _board_of(config: Config, path: Path) -> Path | None:
    return next((at for at in reversed(config.chain(path)) if config.own(at).keys() & {"host", "adopt_device"}), None)


def _read(config: Config, path: Path) -> Board | None:
    own, board = config.own(path), _board_of(config, path)
    if "entity" in own and "dest" not in own:
        raise AttributeProblem(
            "entity", "a dest is required: the path of the entity's value, such as dest: home.garage.temp"
        )
    if "dest" in own and board != path and (board is None or "entity" not in own):
        raise AttributeProblem("dest", "give the adopt_device or host of a board, or an entity of the board above")
    if board != path:
        return None
    shared = {"host": f"{own.get('adopt_device')}.local", "port": PORT} | config.inherited(path)
    memory = config.root / (KNOWN, f"{shared['host']} {shared['port']}")
    announced = config.own(memory).get("announced", {})
    if announced.get("sleeps"):  # each wake-up must renew the values
        shared = {"stale_after": expiry_of_sleeper(announced.get("period")), "heartbeat": 0} | shared
    dest = attribute_path("dest", own["dest"]) if "dest" in own and "entity" not in own else None
    channels = tuple(_channels(config, path, dest, announced, shared))
    return Board(shared, memory, announced, channels, None if dest is None else dest / "events")


def _channels(
    config: Config, board: Path, dest: Path | None, announced: Mapping[str, Any], shared: dict[str, Any]
) -> Iterator[Channel]:
    """Yield the points that have entries. If the board has a dest, yield its other points too."""
    own, points, by_hand = config.own(board), announced.get("points", {}), set()
    device = None if dest is None else PartOf(dest, id=own.get("adopt_device"), **announced.get("device", {}))
    for path in (board, *config.below(board)):
        given = config.own(path)
        if {"entity", "dest"} <= given.keys() and _board_of(config, path) == board:
            by_hand.add(name := _point_name(given, announced))
            if given.get("enabled", True):
                yield _channel(path, name, points.get(name, {}), shared | {"src": False, **given}, device)
    for name in points:
        if dest is not None and name not in by_hand:
            attributes = shared | {"dest": dest / name.split(".")} | announced.get("moved_in", {}).get(name, {})
            yield _channel(board / ("points", name.replace(".", "-")), name, points[name], attributes, device)


def _point_name(given: Mapping[str, Any], announced: Mapping[str, Any]) -> str:
    """Return the board's name for the point of an entry. Of two entities with one name, the second has a number."""
    name, *parts = map(element_of, given["entity"].split("."))
    names = announced.get("names")
    if names is None or ("domain" not in given and name in names.values()):
        return ".".join([name, *parts])
    fitting = []
    for identity, assigned in names.items():
        platform, sub_device, title = identity.split("/", 2)
        own_name = element_of(without_device(title, sub_device or announced["device"]["name"]) or platform)
        if "domain" in given:
            is_meant = platform.removeprefix("text_") == given["domain"] and name in (own_name, assigned)
        else:  # older releases split a name at a decomposed accent, and the point keeps that name
            is_meant = name == own_name and typed(title) != title
        if is_meant:
            fitting.append(assigned)
    if len(fitting) == 1:
        name = fitting[0]
    elif name not in fitting and "domain" in given:
        name = f"{given['domain']} {name}"
    return ".".join([name, *parts])


def _channel(path: Path, name: str, described: dict[str, Any], given: dict[str, Any], board: PartOf | None) -> Channel:
    """Join the board's description of a point with the user's attributes. A described `action` has no state to read."""
    attributes = described | given
    if described.get("pulse"):
        attributes["action"] = given.get("action", True)
    platform = attributes.get("platform")
    if attributes.get("options"):
        attributes.setdefault("table", {option: option for option in attributes["options"]})
    config = Config(path, {path: attributes | ({"stale_after": None} if platform == "event" else {})})
    input, output = read_input(config, path, speaks=True), read_output(config, path)
    assert input is not None
    device = board and device_of(board, platform, input.dest, name.partition(".")[2])
    device_class = "lock" if platform == "lock" else attributes.get("device_class")
    details = Details(attributes.get("min"), attributes.get("max"), device, attributes.get("category"), device_class)
    if described.get("action"):
        return Channel(name, None, output and replace(output, state=input.dest, details=details))
    return Channel(
        name, replace(input, is_event=platform == "event", details=details), output, platform not in _ALWAYS_REPORT
    )
