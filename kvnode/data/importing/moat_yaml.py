"""The tags of MoaT's YAML files, such as ``!P :.moat.kv.knx`` for a path."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any, Final

from kvnode.core.path import Path, typed

_ELEMENT: Final = re.compile(r"(?:\.|^)(?P<text>(?:[^:.]|:[:._=!%])+)|:(?P<typed>[^:._]+)")
_ESCAPES: Final = {":": ":", ".": ".", "_": " ", "=": "+", "!": "|", "%": "\\"}
_BASES: Final = {"x": 16, "b": 2, "i": 10}


@dataclass(frozen=True, slots=True)
class Unmappable:
    """Stands for a value that has no equivalent here, so that only its own entry is lost."""

    why: str


def parse_path(text: str) -> Path:
    """Parse a path in MoaT's notation, where an integer follows without a dot: ``knx:1:2``. Raises ValueError."""
    elements: list[str | int] = []
    at = 0
    while at < len(text) and text != ":":
        found = _ELEMENT.match(text, at)
        if found is None:
            raise ValueError("it is not a path")
        at, code = found.end(), found["typed"]
        if code is None:
            elements.append(typed(re.sub(":(.)", lambda escape: _ESCAPES[escape[1]], found["text"])))
        elif code == "e":
            elements.append("")
        elif re.fullmatch(r"-?\d+", code):
            elements.append(int(code))
        elif re.fullmatch(r"x[\da-fA-F]+|b[01]+|i-?\d+", code):
            elements.append(int(code[1:], _BASES[code[0]]))
        elif not code.startswith("m"):  # a mark, which has no meaning here
            raise ValueError(f":{code} is neither text nor an integer")
    return Path(elements)


def _tag(name: str, read: Callable[[str], Any]) -> Callable[[str], Any]:
    def construct(text: str) -> Any:
        try:
            return read(text)
        except ValueError as error:
            return Unmappable(f"{name} {text}: {error}")

    return construct


TAGS: Final[Mapping[str, Callable[[str], Any]]] = {
    "!P": _tag("!P", parse_path),
    "!bin": _tag("!bin", str.encode),
    "!hex": _tag("!hex", lambda text: bytes.fromhex(text.replace(":", ""))),
    "!env": lambda name: Unmappable(f"it is taken from the environment variable {name}"),
    "!R": lambda name: Unmappable(f"it is the Python object {name}"),
}
