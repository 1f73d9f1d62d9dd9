"""Commands in ``sh`` blocks must parse. The walks run all but those in unrun.py, and are mostly proofs."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator
from pathlib import Path

import anyio
import asyncclick as click

from tests.support.command_lines import parsed

ROOT = Path(__file__).parents[2]
GENERATED = [ROOT / "docs/reference/cli.md", *(ROOT / "docs/reference/agents").iterdir()]
"""Their examples are checked with the commands themselves."""
PAGES = sorted({ROOT / "README.md", ROOT / "CONTRIBUTING.md", *(ROOT / "docs").rglob("*.md")} - set(GENERATED))
BLOCK = re.compile(r"^ *```(\w*)[^\n]*\n(.*?)^ *```$", re.MULTILINE | re.DOTALL)
COMMAND = re.compile(r"(?:^ *|\$ |[|&] )(?:sudo )?kv ((?:'[^']*'|\"[^\"]*\"|\\\n|[^\n'\"#|&<>;])*)", re.MULTILINE)


def commands(text: str) -> Iterator[list[str]]:
    for language, block in BLOCK.findall(text):
        if language in ("", "sh"):
            yield from (shlex.split(line.replace("\\\n", "")) for line in COMMAND.findall(block))


def test_commands_parse() -> None:
    found = [(page.name, words) for page in PAGES for words in commands(page.read_text())]
    assert ("three-hosts.md", ["agent", "admit", "onewire", "shed"]) in found
    wrong = []
    for page, words in found:
        try:
            anyio.run(parsed, words)
        except click.UsageError as error:
            if not re.search(
                "does not exist|.boiler.|.dimmer.|.valves.", error.format_message()
            ):  # the reader's files and plug-in
                wrong.append(f"{page}: kv {shlex.join(words)}: {error.format_message()}")
    assert not wrong, "\n".join(wrong)


def test_make_targets_exist() -> None:
    targets = set(re.findall(r"^([a-z%-]+):", (ROOT / "Makefile").read_text(), re.MULTILINE))
    named = {
        name for page in PAGES for name in re.findall(r"(?:`|^|\$ )make ([a-z-]+)(?:[`\n]| +[A-Z#])", page.read_text())
    }
    assert "demo" in named
    assert {re.sub("^proof-.*", "proof-%", name) for name in named} <= targets
