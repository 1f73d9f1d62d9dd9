"""Generate docs/reference/agents: a page of attributes and commands for each agent. Run by ``make reference``."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from generate_cli import sections_of

from kvnode.data.schemas import read_schema

DOCS = Path(__file__).parent
SCHEMAS = DOCS.parent / "schema"
TARGET = DOCS / "reference" / "agents"
SHARED = "agent-binding.schema.json#/properties/"
NOTICE = "<!-- Made by `make reference` from the schemas and commands: change those, not this page. -->"


def names() -> list[str]:
    """Return the names of the pages: one for each page in docs/agents."""
    return sorted(page.stem for page in (DOCS / "agents").glob("*.md"))


def text(name: str) -> str:
    """Return the reference page of an agent. The page ``index`` has the attributes that all agents share."""
    if name == "index":
        title = "Attributes that agents share"
        parts = ["Each agent's reference page says which of these it takes.", *_tables(read_schema("agent-binding"))]
    else:
        title = name
        parts = [f"The [guide](../../agents/{name}.md) explains this agent and has a quick start."]
        if tables := [table for schema in schemas_of(name) for table in _titled_tables(name, schema)]:
            parts += ["## Attributes", *tables]
        parts += ["## Commands", re.sub(r"(?m)^## ", "### ", sections_of(name)).rstrip("\n")]
    return "\n\n".join([f"# {title}", NOTICE, *parts]) + "\n"


def schemas_of(name: str) -> list[str]:
    """Return the names of an agent's schemas, the main one first."""
    files = [*SCHEMAS.glob(f"agent-{name}.schema.json"), *sorted(SCHEMAS.glob(f"agent-{name}-*.schema.json"))]
    return [file.name.removesuffix(".schema.json") for file in files]


def _titled_tables(name: str, schema_name: str) -> Iterator[str]:
    schema = read_schema(schema_name)
    if schema_name != f"agent-{name}":
        yield f"### {schema['title']}"
    yield from _tables(schema)


def _tables(schema: dict[str, Any]) -> Iterator[str]:
    """A table of the schema's own attributes, one for each kind of entry it defines, and the names of shared ones."""
    definitions = schema.get("$defs", {})
    parts = [schema, *(part for part in definitions.values() if "title" in part)]
    for part in parts:
        rows = list(_rows(part.get("properties", {}), definitions))
        if rows:
            title = [] if part is schema else [f"**{part['title']}**\n"]
            yield "\n".join([*title, "| attribute | meaning | expects | default |", "|---|---|---|---|", *rows])
    shared = [name for part in parts for name, found in part.get("properties", {}).items() if _is_shared(found)]
    if shared:
        names = ", ".join(f"`{name}`" for name in dict.fromkeys(shared))
        yield f"These mean the same [in all agents](index.md): {names}."


def _is_shared(found: dict[str, Any]) -> bool:
    return str(found.get("$ref", "")).startswith(SHARED)


def _rows(properties: dict[str, Any], definitions: dict[str, Any], above: str = "") -> Iterator[str]:
    for name, found in properties.items():
        if _is_shared(found):
            continue
        found = definitions.get(str(found.get("$ref", "")).removeprefix("#/$defs/"), {}) | found
        default = f"`{json.dumps(found['default'], ensure_ascii=False).strip(chr(34))}`" if "default" in found else ""
        cells = (f"`{above}{name}`", found["description"], found["x-expected"], default)
        yield f"| {' | '.join(cell.replace('|', chr(92) + '|') for cell in cells)} |"
        inner = found.get("items", found)
        yield from _rows(inner.get("properties", {}), definitions, f"{above}{name}{'[]' * (inner is not found)}.")


def main() -> None:
    """Write all pages."""
    TARGET.mkdir(exist_ok=True)
    for name in names():
        (TARGET / f"{name}.md").write_text(text(name), encoding="utf-8")


if __name__ == "__main__":
    main()
