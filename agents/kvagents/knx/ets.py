"""Reads group addresses from an ETS project (``.knxproj``) or its CSV or XML export.

The exports have no flags, so commands are distinguished from states by the type and the name:
``Kitchen light status`` is the state of ``Kitchen light``, if both have the same type.
"""

from __future__ import annotations

import csv
import io
import re
import unicodedata
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from pathlib import Path as FilePath
from typing import Any, Final

from kvagents.knx.datapoints import address_number, address_text, type_number
from kvnode.core.path import Path
from kvnode.data.encodings import decode_export

MAX_BYTES: Final = 256 * 1024 * 1024
MAX_ADDRESSES: Final = 65_536
_STATE: Final = re.compile(
    r"[\s_/(-]*(?<![^\W_])(?:status|state|r(?:ü|ue)ckmeldung|rm|feedback|fb)(?![^\W_])[\s_/)-]*", re.IGNORECASE
)
_ADDRESS: Final = re.compile(r"\d+(?:/(?:\d+|-)){1,2}")
_COMMANDS: Final = ("1.", "2.", "3.", "5.001", "7.600", "9.001", "17.", "18.", "20.102", "232.600", "251.600")
"""Types that are typically commands. Most others belong to sensors."""
_SENSORS: Final = ("1.002", "1.005", "1.011", "1.018", "1.019", "9.001")
"""Types that count as commands only if the project shows an actuator listening."""


class EtsError(Exception):
    """The file cannot be read. The message is one line."""


@dataclass(frozen=True, slots=True)
class Group:
    """A group address, with its `names` from the main group down.

    `listens` is True if a device accepts writes to it, and None if the file has no flags.
    """

    address: int
    names: tuple[str, ...]
    dpt: str | None
    listens: bool | None = None
    state: int | None = None
    """The address at which its state is reported."""
    room: str | None = None

    @property
    def path(self) -> Path:
        """The names as a path, in lower case and with underscores for spaces."""
        return Path(tuple(re.sub(r"\s+", "_", name.strip().lower()) or "_" for name in self.names))

    @property
    def is_set(self) -> bool:
        """True if the address accepts commands."""
        if self.dpt is None:
            return False
        guess = self.dpt.startswith(_COMMANDS) and self.dpt not in _SENSORS
        return guess if self.listens is None else self.listens and self.dpt.startswith(_COMMANDS)


def read_file(path: FilePath, password: str | None = None) -> list[Group]:
    """Read all groups from a file, pairing states with their commands. Raises EtsError."""
    try:
        if path.stat().st_size > MAX_BYTES:
            raise EtsError(f"the file is larger than {MAX_BYTES >> 20} MiB")
        with path.open("rb") as file:
            head = file.read(4)
        groups = _project(path, password) if head == b"PK\x03\x04" else read_export(path.read_bytes())
    except OSError as error:
        raise EtsError(f"{path}: {(error.strerror or str(error)).lower()}") from None
    except EtsError as error:
        raise EtsError(f"{path}: {error}") from None
    return with_states(groups)


def read_export(data: bytes) -> list[Group]:
    """The groups of an exported file. Raises EtsError."""
    text = unicodedata.normalize("NFC", decode_export(data))
    try:
        groups = list(_xml(data) if text.lstrip().startswith("<") else _csv(text))
    except (ValueError, csv.Error) as error:
        raise EtsError(str(error)) from None
    if not groups:
        raise EtsError("there is no group address in it; export the group addresses in ETS as XML")
    if len(groups) > MAX_ADDRESSES:
        raise EtsError(f"there are more than {MAX_ADDRESSES} group addresses in it")
    return groups


def with_states(groups: Iterable[Group]) -> list[Group]:
    """Pair states with their commands, and disambiguate duplicate names."""
    found = list(groups)
    namesakes: defaultdict[object, list[Group]] = defaultdict(list)
    for group in found:
        for scope in () if _is_state(group) else _scopes(group):
            namesakes[scope].append(group)
    states: dict[int, int] = {}
    for group in filter(_is_state, found):
        nearest = next((namesakes[scope] for scope in _scopes(group) if scope in namesakes), [])
        if len(nearest) == 1 and nearest[0].is_set:
            states.setdefault(nearest[0].address, group.address)
    joined = set(states.values())
    out: list[Group] = []
    paths: set[Path] = set()
    for group in found:
        if group.address in joined:
            continue
        one = replace(group, state=states.get(group.address))
        if one.path in paths:
            one = replace(one, names=(*one.names[:-1], f"{one.names[-1]} {address_text(one.address)}"))
        paths.add(one.path)
        out.append(one)
    return out


def _scopes(group: Group) -> list[object]:
    """Keys shared by groups of the same name and type: in the middle group, the main group, then the whole project."""
    name = _bare(group.names[-1])
    return [(group.names[:depth], name, _main(group)) for depth in reversed(range(len(group.names)))]


def _is_state(group: Group) -> bool:
    return _STATE.search(group.names[-1]) is not None


def _bare(name: str) -> str:
    return _STATE.sub(" ", name).replace("_", " ").strip().lower()


def _main(group: Group) -> str | None:
    return None if group.dpt is None else group.dpt.partition(".")[0]


# -- CSV ---------------------------------------------------------------------------------------------------------


def _csv(text: str) -> Iterator[Group]:
    """Parse a CSV export. Names take one to three columns, left empty for levels other than the row's."""
    separator = max(";,\t", key=text[:4096].count)
    above: list[str] = ["", ""]
    rows = [[cell.strip() for cell in row] for row in csv.reader(io.StringIO(text, newline=""), delimiter=separator)]
    rows = _join_addresses(rows)
    usual = Counter(at for cells in rows for at in _address_columns(cells))
    for cells in rows:
        at = max(_address_columns(cells), key=usual.__getitem__, default=None)  # a name may look like an address
        if at is None:
            continue  # a title, the headings, an empty row
        names = [cell for cell in cells[:at] if cell]
        if any(re.match(r"DPS?T-\d", name) for name in names):
            raise EtsError(f"{cells[at]}: the columns must be in the order that ETS writes: names, address, type")
        parts = cells[at].split("/")
        if "-" in parts:  # a main or middle group
            level = parts.index("-") - 1
            above[level] = names[-1] if names else parts[level]
            continue
        if not names:
            names = [cells[at]]
        ranges = [name for name in above[: len(parts) - 1] if name]
        full = (*ranges, names[-1]) if len(names) == 1 else tuple(names)
        types = next((cell for cell in cells[at + 1 :] if re.match(r"DPS?T-\d", cell)), None)
        yield Group(address_number(cells[at]), full, _type(types))


def _address_columns(cells: list[str]) -> list[int]:
    return [at for at, cell in enumerate(cells) if _ADDRESS.fullmatch(cell)]


def _join_addresses(rows: list[list[str]]) -> list[list[str]]:
    """Join addresses that take three columns, as in the layouts that ETS calls 3/3 and 1/3."""
    for at in (3, 1):
        if any(sum(cell.isdecimal() for cell in row[at : at + 3]) == 3 for row in rows):
            return [[*row[:at], "/".join(cell or "-" for cell in row[at : at + 3]), *row[at + 3 :]] for row in rows]
    return rows


def _type(text: str | None) -> str | None:
    """The first type that is known."""
    for part in re.split(r"[\s,]+", text or ""):
        if part:
            try:
                return type_number(part)
            except ValueError:
                continue
    return None


# -- XML ---------------------------------------------------------------------------------------------------------


def _xml(data: bytes) -> Iterator[Group]:
    from xml.etree.ElementTree import ParseError, XMLParser

    class Tree:
        """An XML parser target that keeps only the groups and rejects entity declarations."""

        def __init__(self) -> None:
            self.names: list[str] = []
            self.groups: list[Group] = []

        def start(self, tag: str, attributes: Mapping[str, str]) -> None:
            name = attributes.get("Name", "")
            self.names.append(name)
            if tag.rpartition("}")[2] == "GroupAddress" and "Address" in attributes:
                ranges = [above for above in self.names[:-1] if above]
                dpt = _type(attributes.get("DPTs"))
                self.groups.append(Group(address_number(attributes["Address"]), (*ranges, name or "_"), dpt))

        def end(self, tag: str) -> None:
            self.names.pop()

        def close(self) -> list[Group]:
            return self.groups

    if b"<!ENTITY" in data.replace(b"\0", b""):  # in UTF-16 too
        raise EtsError("it declares entities, which ETS exports never do")
    tree = Tree()
    parser = XMLParser(target=tree)  # noqa: S314  # entities are refused above
    try:
        parser.feed(data)
        parser.close()
    except (ParseError, ValueError) as error:
        raise EtsError(f"it is not an export of group addresses: {error}") from None
    yield from tree.groups


# -- projects ----------------------------------------------------------------------------------------------------


def _project(path: FilePath, password: str | None) -> list[Group]:
    from xml.etree.ElementTree import ParseError

    from xknxproject.exceptions import InvalidPasswordException, XknxProjectException
    from xknxproject.xknxproj import XKNXProj

    try:
        project: Any = XKNXProj(path=path, password=password).parse()
    except InvalidPasswordException:
        what = "the password is wrong" if password else "the project has a password: give --password-file"
        raise EtsError(what) from None
    except (XknxProjectException, ParseError, LookupError, ValueError, TypeError, AttributeError) as error:
        raise EtsError(f"it is not a project that can be read: {error}") from None
    ranges = dict(_ranges(project["group_ranges"], ()))
    objects, rooms = project["communication_objects"], _rooms(project)
    return [
        Group(
            address=group["raw_address"],
            names=(*ranges.get(text, ()), group["name"] or text),
            dpt=_type_of(group["dpt"]),
            listens=_listens([objects[id] for id in group["communication_object_ids"] if id in objects]),
            room=rooms.get(text),
        )
        for text, group in project["group_addresses"].items()
    ]


def _rooms(project: Mapping[str, Any]) -> dict[str, str]:
    """The room of each group address: that of its ETS function, or else of its devices, if there is exactly one.

    Devices in a distribution board do not count, because they serve other rooms.
    """
    by_function, by_device = defaultdict[str, set[str]](set), defaultdict[str, set[str]](set)
    device_rooms: dict[str, str] = {}
    spaces = list(project["locations"].values())
    while spaces:
        space = spaces.pop()
        spaces += space["spaces"].values()
        if space["type"] in ("Room", "Corridor", "Stairway"):
            device_rooms |= dict.fromkeys(space["devices"], space["name"])
        for function in space["functions"]:
            for reference in project["functions"][function]["group_addresses"].values():
                by_function[reference["address"]].add(space["name"])
    for linked in project["communication_objects"].values():
        if room := device_rooms.get(linked["device_address"]):
            for address in linked["group_address_links"]:
                by_device[address].add(room)
    return {address: min(rooms) for address, rooms in (by_device | by_function).items() if len(rooms) == 1}


def _listens(objects: list[Any]) -> bool | None:
    return any(object["flags"]["write"] for object in objects) if objects else None


def _ranges(ranges: Mapping[str, Any], above: tuple[str, ...]) -> Iterator[tuple[str, tuple[str, ...]]]:
    for found in ranges.values():
        names = (*above, found["name"]) if found["name"] else above
        for address in found["group_addresses"]:
            yield address, names
        yield from _ranges(found["group_ranges"], names)


def _type_of(dpt: Mapping[str, Any] | None) -> str | None:
    return None if dpt is None else _type(f"{dpt['main']}" if dpt["sub"] is None else f"{dpt['main']}.{dpt['sub']}")
