"""``--template``: one line for each value, with fields in braces. Only data is looked up, never Python attributes."""

from __future__ import annotations

import re
from collections.abc import Mapping
from string import Formatter
from typing import Any, Final

import asyncclick as click

from kvnode.cli.arguments.idle_options import is_given
from kvnode.cli.console import Console
from kvnode.cli.errors import complain, usage
from kvnode.cli.output.render import Output, json_line
from kvnode.data.text.printable import printable

FIELDS: Final = ("path", "value", "node", "tick", "time", "author", "conflict", "lease", "until", "expired", "dot")
"""The fields of a value's row, and its columns in CSV."""
KEY_FIELDS: Final = tuple(name for name in FIELDS if name != "value")
_SPEC: Final = re.compile(r"(?P<align>.?[<>^])?[-+ ]?0?(?P<width>[0-9]{0,3}),?(\.[0-9]{1,2})?[bdefgsxX%]?")
_ESCAPES: Final = {r"\t": "\t", r"\n": "\n", "\\\\": "\\"}

template_option: Final = click.option(
    "--template", metavar="TEXT", help="Print TEXT for each value, as in '{path} {value:.1f}' or '{value.level}'."
)


class Template:
    """A parsed template. Raises CliError if it is not valid."""

    def __init__(self, text: str) -> None:
        try:
            self._parts: Final = list(Formatter().parse(re.sub(r"\\[tn\\]", lambda found: _ESCAPES[found[0]], text)))
        except ValueError:
            raise usage("--template has an unmatched brace; write {{ or }} for a literal one") from None
        for _, field, spec, conversion in self._parts:
            if field is not None and field.split(".")[0] not in (*FIELDS, "deleted"):
                raise usage(f"--template has no field {{{field}}}; choose from {', '.join(FIELDS)}")
            if conversion not in (None, "j") or not _SPEC.fullmatch(spec or ""):
                raise usage(f"--template has an invalid format for {field}; try {{{field}:>8.1f}} or {{{field}!j}}")

    def __call__(self, row: Mapping[str, Any]) -> str:
        """Render one row."""
        return "".join(
            literal + ("" if field is None else printable(_field(row, field, spec or "", as_json=conversion == "j")))
            for literal, field, spec, conversion in self._parts
        )


def _field(value: Any, field: str, spec: str, *, as_json: bool) -> str:
    for name in field.split("."):
        if isinstance(value, list) and name.isdecimal() and int(name) < len(value):
            value = value[int(name)]
        elif isinstance(value, dict) and name in value:
            value = value[name]
        else:
            value = None if as_json else ""
    text = value if isinstance(value, str) and not as_json else json_line(value)
    try:
        return format(value if type(value) in (int, float) else text, spec)
    except (ValueError, OverflowError):  # a numeric format for another type: keep only the padding
        found = _SPEC.fullmatch(spec)
        assert found is not None
        return format(text, f"{found['align'] or '>'}{found['width']}")


def values_output(console: Console, template: str | None, columns: tuple[str, ...] = FIELDS) -> Output:
    """Create the output for a command that prints values. Raises CliError."""
    chosen = console.format
    if template is None:
        return Output(chosen, columns=columns)
    if chosen != "human":
        raise usage("--template and --format cannot be combined")
    if "{value" in template and is_given("--keys"):
        complain("warning: {value} in --template is empty with --keys")
    return Output("template", template=Template(template))
