"""Parses a YAML file into plain values whose maps remember where their keys are. Pure.

Scalars mean the same as on the command line, except that keys and times are always text.
"""

from __future__ import annotations

from typing import Any, Final

from kvhouse.files.errors import Invalid, Where
from kvnode.data.text.encodings import NotText, decode_text
from kvnode.data.text.scalars import plain_scalar
from kvnode.data.text.yaml_text import STANDARD_TAG, Dialect, YamlTextError, located_documents

MAX_BYTES: Final = 16 << 20
MAX_DEPTH: Final = 40
MAX_ALIASED: Final = 1_000_000
_TEXT_TAGS: Final = ("!", f"{STANDARD_TAG}str")


def decoded(file: str, data: bytes) -> str:
    """Decode a file, which may start with a byte-order mark. Raises Invalid."""
    if len(data) > MAX_BYTES:
        raise Invalid([f"{file}: the file is larger than {MAX_BYTES >> 20} MiB; split it"])
    try:
        return decode_text(data)
    except NotText as error:
        raise Invalid([Where(file, error.line).says(error.problem)]) from None


def parse(file: str, text: str) -> list[Any]:
    """Return the documents of a file. Raises Invalid, whose message never quotes a value."""
    try:
        return located_documents(text, HOUSE_YAML)
    except YamlTextError as error:
        raise Invalid([Where(file, error.line).says(error.problem)]) from None


def _scalar(text: str, tag: str | None) -> Any:
    value = plain_scalar(text)
    if tag == "!" and isinstance(value, str):
        return f"! {value}"  # YAML takes the negation for a tag, which a text has no need of
    return text if tag else value


def _check_tag(tag: str, text: str | None) -> None:
    if tag in _TEXT_TAGS:
        return
    advice = "all *.yaml files are merged anyway"
    if text is not None and text.partition(" ")[0] in ("", "and", "or", "&&", "||"):
        advice = f"to negate it, write not {tag[1:]}"
    raise ValueError(f"the tag {tag} is not supported; {advice}")


HOUSE_YAML: Final = Dialect(_scalar, _check_tag, MAX_DEPTH, MAX_ALIASED)
