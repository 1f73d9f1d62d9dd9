"""Reads group addresses from an ETS project (``.knxproj``, also unzipped) or its CSV or XML export.

Exports have only names and types. A project also has functions, rooms and communication objects.
"""

from __future__ import annotations

import io
import re
from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping
from pathlib import Path as FilePath
from typing import Any, Final

from kvagents.knx.datapoints import address_number, type_number
from kvagents.knx.ets_folder import UnusableFolder, is_unzipped, zipped_again
from kvagents.knx.ets_group import Function, Group, Linked
from kvagents.knx.ets_house import with_states
from kvagents.knx.ets_purpose import USUAL_SUBTYPES
from kvnode.core.path import typed
from kvnode.data.text import csv_text
from kvnode.data.text.encodings import decode_export, encoding_of

MAX_BYTES: Final = 256 * 1024 * 1024
MAX_ADDRESSES: Final = 65_536
_ADDRESS: Final = re.compile(r"\d+(?:/(?:\d+|-)){1,2}")


class EtsError(Exception):
    """The file cannot be read. The message is one line."""


def read_file(path: FilePath, password: str | None = None) -> list[Group]:
    """Read all groups from a file, pairing states with their commands. Raises EtsError."""
    return with_states(read_groups(path, password))


def read_groups(path: FilePath, password: str | None) -> list[Group]:
    """Read all groups as the file has them. Raises EtsError."""
    try:
        if path.stat().st_size > MAX_BYTES:
            raise EtsError(f"the file is larger than {MAX_BYTES >> 20} MiB")
        if is_unzipped(path):
            with zipped_again(path) as archive:
                return _project(archive, password)
        with path.open("rb") as file:
            head = file.read(4)
        return _project(path, password) if head == b"PK\x03\x04" else read_export(path.read_bytes())
    except OSError as error:
        raise EtsError(f"{path}: {(error.strerror or str(error)).lower()}") from None
    except (EtsError, UnusableFolder) as error:
        raise EtsError(f"{path}: {error}") from None


def read_export(data: bytes) -> list[Group]:
    """The groups of an exported file. Raises EtsError."""
    is_xml = data.decode(encoding_of(data), "replace").lstrip().startswith("<")  # XML declares its own encoding
    try:
        groups = list(_xml(data) if is_xml else _csv(typed(decode_export(data).text)))
    except ValueError as error:
        raise EtsError(str(error)) from None
    if not groups:
        raise EtsError("there is no group address in it; export the group addresses in ETS as XML")
    if len(groups) > MAX_ADDRESSES:
        raise EtsError(f"there are more than {MAX_ADDRESSES} group addresses in it")
    return groups


# -- CSV ---------------------------------------------------------------------------------------------------------


def _csv(text: str) -> Iterator[Group]:
    """Parse a CSV export. Names take one to three columns, left empty for levels other than the row's."""
    separator = max(";,\t", key=text[:4096].count)
    above: list[str] = ["", ""]
    rows = _join_addresses([cells for _, cells in csv_text.rows(io.StringIO(text, newline=""), separator)])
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
        is_secured = cells[-1].lower() == "on"  # the column Security
        yield _group(address_number(cells[at]), full, types, is_secured=is_secured)


def _address_columns(cells: list[str]) -> list[int]:
    return [at for at, cell in enumerate(cells) if _ADDRESS.fullmatch(cell)]


def _join_addresses(rows: list[list[str]]) -> list[list[str]]:
    """Join addresses that take three columns, as in the layouts that ETS calls 3/3 and 1/3."""
    for at in (3, 1):
        if any(sum(cell.isdecimal() for cell in row[at : at + 3]) == 3 for row in rows):
            return [[*row[:at], "/".join(cell or "-" for cell in row[at : at + 3]), *row[at + 3 :]] for row in rows]
    return rows


def _group(address: int, names: tuple[str, ...], types: str | None, **facts: Any) -> Group:
    """Create a group from the types as the file has them."""
    dpt = _type(types)
    unsupported = None
    if dpt is None and (given := re.search(r"(\d+)(?:[.-](\d+))?", types or "")):
        unsupported = given[1] if given[2] is None else f"{given[1]}.{given[2]:0>3}"
    return Group(address, names, dpt, unsupported_dpt=unsupported, **facts)


def _type(text: str | None) -> str | None:
    """The first type that is known, or else the first main type."""
    given = [part for part in re.split(r"[\s,]+", text or "") if part]
    numbers = re.findall(r"\d+", text or "")
    is_choice = len(numbers) > 1 and numbers[0] == "20"  # each of its subtypes has choices of its own
    main_types = [] if is_choice else numbers[:1]
    for part in (*given, *main_types):
        try:
            return type_number(part)
        except ValueError:
            if part in USUAL_SUBTYPES:
                return part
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
            name = typed(attributes.get("Name", ""))
            self.names.append(name)
            if tag.rpartition("}")[2] == "GroupAddress" and "Address" in attributes:
                ranges = [above for above in self.names[:-1] if above]
                address = address_number(attributes["Address"])
                is_secured = attributes.get("Security") == "On" or "Key" in attributes
                self.groups.append(
                    _group(address, (*ranges, name or "_"), attributes.get("DPTs"), is_secured=is_secured)
                )

        def end(self, tag: str) -> None:
            self.names.pop()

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
        project = _composed(XKNXProj(path=path, password=password).parse())
    except InvalidPasswordException:
        what = "the password is wrong" if password else "the project has a password: give --password-file"
        raise EtsError(what) from None
    except (XknxProjectException, ParseError, LookupError, ValueError, TypeError, AttributeError) as error:
        raise EtsError(f"it is not a project that can be read: {error}") from None
    ranges = dict(_ranges(project["group_ranges"], ()))
    objects, rooms = project["communication_objects"], _rooms(project)
    functions = _functions(project)
    numbers = {text: group["raw_address"] for text, group in project["group_addresses"].items()}
    parsed = {id: _linked(described, numbers) for id, described in objects.items()}
    linked = {
        text: tuple(parsed[id] for id in group["communication_object_ids"] if id in objects)
        for text, group in project["group_addresses"].items()
    }
    return [
        _group(
            address=group["raw_address"],
            names=(*ranges.get(text, ()), group["name"] or text),
            types=_type_text(group["dpt"]),
            is_secured=group["data_secure"],
            listens=any(one.listens for one in linked[text]) if linked[text] else None,
            room=rooms.get(text),
            function=functions.get(text),
            objects=linked[text],
        )
        for text, group in project["group_addresses"].items()
    ]


def _composed(part: Any) -> Any:
    """Return a parsed project, or a part of one, with composed accents in all its texts."""
    if isinstance(part, dict):
        return {key: _composed(item) for key, item in part.items()}
    if isinstance(part, list):
        return [_composed(item) for item in part]
    return typed(part) if isinstance(part, str) else part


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


def _functions(project: Mapping[str, Any]) -> dict[str, Function]:
    """The function of each group address. One that several functions share belongs to the largest."""
    by_size = sorted(project["functions"].items(), key=lambda item: len(item[1]["group_addresses"]))
    return {
        member["address"]: Function(id, function["name"], function["function_type"] or "", member["role"] or "")
        for id, function in by_size
        for member in function["group_addresses"].values()
    }


def _linked(found: Mapping[str, Any], addresses: Mapping[str, int]) -> Linked:
    text, flags = found["text"] or found["name"] or "", found["flags"]
    numbers = re.findall(r"\d+", text)  # gateways keep many outputs in one channel
    return Linked(
        channel=f"{found['device_address']} {found['channel'] or text} {numbers}",
        text=f"{text} {found['function_text'] or ''}",
        size=found["object_size"] or "",
        listens=bool(flags["write"]),
        sends=bool(flags["transmit"]),
        addresses=tuple(addresses[link] for link in found["group_address_links"] if link in addresses),
    )


def _ranges(ranges: Mapping[str, Any], above: tuple[str, ...]) -> Iterator[tuple[str, tuple[str, ...]]]:
    for found in ranges.values():
        names = (*above, found["name"]) if found["name"] else above
        for address in found["group_addresses"]:
            yield address, names
        yield from _ranges(found["group_ranges"], names)


def _type_text(dpt: Mapping[str, Any] | None) -> str | None:
    if dpt is None:
        return None
    return str(dpt["main"]) if dpt["sub"] is None else f"{dpt['main']}.{dpt['sub']}"
