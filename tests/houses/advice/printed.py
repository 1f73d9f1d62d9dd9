"""Finds the remedies in the source. ``python -m tests.houses.advice.printed`` lists them, each with its row.

A remedy is recognised by its wording, an example or an imperative after a colon or semicolon, or by its place: the
last part of a finding, or a variable such as ``way``. Every sentence of a function that makes a warning counts too.
"""

from __future__ import annotations

import ast
import re
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Final, NamedTuple

ROOT: Final = Path(__file__).parents[3]
DOCTOR: Final = re.compile(
    r"kvnode/(cli/commands/doctor|node/diagnosis/|service/host_checks|model/holds|building/access/losses)"
    r"|kvhouse/commands/advice"
)
PLAN: Final = re.compile(
    r"kvhouse/(planning/|losses|gateways|commands/shared|host/leaving|host/inheritance)|/rules/checking/|/mqtt/templates/checking"
    r"|/planning/(hints|known_names|expression_units)"
)
"""The modules with warnings of ``kv plan``, beside the functions that make a problem with ``is_warning``."""
NOT_AGENTS: Final = re.compile(r"command\.py|/cli/|/testing/|/simulated|/home_assistant/|/web/|/page/")

_VERBS: Final = (
    "add|bring|call|change|check|choose|close|connect|convert|copy|correct|delete|did you mean|disable|enable|enter|"
    "find|free|give|install|keep|kv|leave|let|list|lower|make|move|multiply|name|open|press|put|raise|release|remove|"
    "rename|replace|restart|run|see|send|set|start|stop|swap|switch|try|turn|update|upgrade|use|wait|widen|write"
)
_IMPERATIVE: Final = re.compile(rf"[;:] (?:(?:if|to|unless|for|once|afterwards)\b[^,;]*, )?(?:{_VERBS})\b|, such as ")
_VARIABLES: Final = re.compile(r"_?(ways?|remedy|advice|ways_out)", re.IGNORECASE)
_FUNCTIONS: Final = re.compile(r"_?(remedy|how_to)")


class Remedy(NamedTuple):
    """`source` is ``doctor``, ``plan`` or ``error``. In the `text`, ``…`` stands for what is filled in."""

    source: str
    file: str
    text: str


def listed() -> dict[str, str]:
    """Return the heading under which remedies.txt lists each text: ``== ROW``, or ``-- REASON`` if there is no row."""
    headings = {}
    heading = ""
    for line in Path(__file__).with_name("remedies.txt").read_text(encoding="utf-8").splitlines():
        if line.startswith(("== ", "-- ")):
            heading = line
        elif line and not line.startswith("#"):
            headings[line] = heading
    return headings


def unheard(row: str, heard: list[str]) -> list[str]:
    """Return the texts that are listed under a row, and that it has not provoked."""
    texts = (text for text, heading in listed().items() if heading == f"== {row}")
    return [text for text in texts if not re.search(".*".join(map(re.escape, text.split("…"))), "\n".join(heard))]


def remedies() -> list[Remedy]:
    found = []
    for top in ("kvnode", "kvhouse", "agents"):
        for path in sorted((ROOT / top).rglob("*.py")):
            found += _of_file(path.relative_to(ROOT).as_posix())
    return list(dict.fromkeys(found))


def _of_file(file: str) -> Iterator[Remedy]:
    if DOCTOR.search(file):
        source = "doctor"
    elif PLAN.search(file):
        source = "plan"
    elif file.startswith("agents/") and not NOT_AGENTS.search(file):
        source = "error"
    else:
        return
    tree = ast.parse((ROOT / file).read_text(encoding="utf-8"))
    placed = set(_placed_texts(tree, source))
    warnings = {text for node in ast.walk(tree) if _makes_warning(node) for text in _texts(node)}
    for text in _texts(tree):
        wording = _wording(text)
        is_sentence = len(wording.split()) > 2 and "\n" not in wording
        if is_sentence and (text in placed or text in warnings or _IMPERATIVE.search(wording)):
            yield Remedy("plan" if text in warnings else source, file, wording.strip(" ;:,"))


def _makes_warning(node: ast.AST) -> bool:
    if not isinstance(node, ast.FunctionDef):
        return False
    for part in ast.walk(node):
        if getattr(part, "arg", "") == "is_warning" or getattr(part, "attr", "") == "warn":
            return True
    return node.name == "warnings"


def _placed_texts(tree: ast.AST, source: str) -> Iterator[ast.expr]:
    """Yield the texts that are remedies by their place."""
    for node in ast.walk(tree):
        match node:
            case ast.Assign([ast.Name(name)], value) | ast.AnnAssign(ast.Name(name), _, value) if value:
                if _VARIABLES.fullmatch(name):
                    yield from _texts(value)
            case ast.keyword("remedy", value):
                yield from _texts(value)
            case ast.FunctionDef(name) if _FUNCTIONS.match(name):
                yield from _texts(node)
            case ast.Call(ast.Name("Finding" | "HostFinding" | "_finding"), [*_, last]):
                yield from _texts(last)
            case ast.Yield(ast.Tuple([*_, last])) | ast.Return(ast.Tuple([*_, last])) if source == "doctor":
                yield from _texts(last)


def _texts(node: ast.AST) -> Iterator[ast.expr]:
    """Yield the string literals, without docstrings."""
    match node:
        case ast.Expr(ast.Constant()):
            pass
        case ast.JoinedStr() | ast.Constant(str()):
            yield node
        case _:
            for child in ast.iter_child_nodes(node):
                yield from _texts(child)


def _wording(text: ast.expr) -> str:
    values = text.values if isinstance(text, ast.JoinedStr) else [text]
    wording = "".join(str(value.value) if isinstance(value, ast.Constant) else "…" for value in values)
    return wording.replace(" {} ", " … ")


if __name__ == "__main__":
    headings = listed()
    for remedy in remedies():
        sys.stdout.write("\t".join((*remedy, headings.get(remedy.text, "-- not followed"))) + "\n")
