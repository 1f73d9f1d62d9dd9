"""Recognises a file of evcc, Home Assistant or MoaT, and converts it into a checked description."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import PurePath

from kvagents.modbus.descriptions import DescriptionError, describe
from kvagents.modbus.importing.draft import MAX_POINTS, Draft, load
from kvagents.modbus.importing.evcc import from_evcc
from kvagents.modbus.importing.home_assistant import from_home_assistant
from kvagents.modbus.importing.moat import Include, from_moat, is_moat


def _no_include(name: str, file: PurePath) -> tuple[PurePath, str]:
    raise DescriptionError(f"{file.name}: cannot include {name}")


def convert(text: str, file: str, choices: Mapping[str, str], include: Include = _no_include) -> Draft:
    """Convert the text of a file. Raises :class:`DescriptionError`.

    `choices` are the parameters of an evcc template, the ``hub`` of Home Assistant, or ``unit`` and ``below`` for MoaT.
    """
    name = PurePath(file).name
    data = load(text, name)
    if isinstance(data, dict) and "render" in data:
        draft = from_evcc(data, name, choices)
    elif isinstance(data, list) or (isinstance(data, dict) and data.keys() & {"modbus", "type"}):
        draft = from_home_assistant(data, name, choices)
    elif is_moat(data):
        draft = from_moat(data, PurePath(file), choices, include)
    else:
        others = "Home Assistant's modbus: section, or a description of MoaT"
        raise DescriptionError(f"{name}: expected a meter template of evcc, {others}")
    if not draft.points and not draft.groups:
        raise DescriptionError(f"{name}: nothing can be converted: {'; '.join(draft.left_out[:3]) or 'no registers'}")
    if len(draft.points) > MAX_POINTS:
        raise DescriptionError(f"{name}: it has {len(draft.points)} points, and a description holds {MAX_POINTS}")
    describe(draft.description(), name)
    return draft
