"""The JSON Schema of a house file, with the attributes of the installed agents, for editors."""

from __future__ import annotations

import copy
import re
from contextlib import suppress
from typing import Any

from kvagents.framework.planning.schema_check import checker_for, resolved
from kvagents.framework.running import registry
from kvnode.data.schemas import read_schema
from kvnode.model.kinds import kinds


def house_schema() -> dict[str, Any]:
    """Return a schema that refers to no other file. Kinds without a built-in schema take any attributes."""
    schema = copy.deepcopy(read_schema("house"))
    known = list(registry.known())
    definitions: dict[str, Any] = {name: {"type": ["object", "null"]} for name in known}
    for name in known:
        with suppress(FileNotFoundError):
            properties = resolved(read_schema(f"agent-{name}"))["properties"]
            for sample in ("no", "1 s"):  # a file may have such texts for booleans and durations
                for key in checker_for(f"agent-{name}").reworded(dict.fromkeys(properties, sample)):
                    properties[key] = {
                        "description": properties[key].get("description", ""),
                        "anyOf": [properties[key], {"type": "string"}],
                    }
            definitions[name] |= {"properties": properties, "additionalProperties": False}
    schema["$defs"] = definitions
    sections = schema["properties"]
    value = sections["values"]["additionalProperties"]
    value["properties"]["kind"]["enum"] = sorted(kinds())
    for holder in (sections["agents"], value):
        holder.setdefault("properties", {}).update({name: {"$ref": f"#/$defs/{name}"} for name in known})
        holder["patternProperties"] = {rf"^{re.escape(name)}\.": {"$ref": f"#/$defs/{name}"} for name in known}
        holder["additionalProperties"] = False
    sections["rules"]["additionalProperties"] = {"$ref": "#/$defs/rules"}
    return schema
