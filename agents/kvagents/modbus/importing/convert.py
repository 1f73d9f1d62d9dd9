"""Recognises a file of evcc or Home Assistant, and converts it into a checked description."""

from __future__ import annotations

from collections.abc import Mapping

from kvagents.modbus.descriptions import DescriptionError, describe
from kvagents.modbus.importing.draft import Draft, load
from kvagents.modbus.importing.evcc import from_evcc
from kvagents.modbus.importing.home_assistant import from_home_assistant


def convert(text: str, name: str, choices: Mapping[str, str]) -> Draft:
    """Convert the text of the file `name`. Raises :class:`DescriptionError`.

    `choices` are the parameters of an evcc template, or the ``hub`` of Home Assistant.
    """
    data = load(text, name)
    if isinstance(data, dict) and "render" in data:
        draft = from_evcc(data, name, choices)
    elif isinstance(data, list) or (isinstance(data, dict) and data.keys() & {"modbus", "type"}):
        draft = from_home_assistant(data, name, choices)
    else:
        raise DescriptionError(f"{name}: expected a meter template of evcc, or Home Assistant's modbus: section")
    if not draft.points and not draft.groups:
        raise DescriptionError(f"{name}: nothing can be converted: {'; '.join(draft.left_out[:3]) or 'no registers'}")
    describe(draft.description(), name)
    return draft
