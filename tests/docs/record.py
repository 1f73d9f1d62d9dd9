"""Run a page's ``console`` blocks, and write what they print into the page: ``python -m tests.docs.record PAGE``.

Output that still matches, and has no ``...``, stays as it is. All other output is replaced, so read the diff.
To wait for a line whose text you do not know yet, first write a pattern, such as ``kvnode house up: ...``.
"""

from __future__ import annotations

import argparse
import sys
import tempfile
import textwrap
from contextlib import closing
from pathlib import Path
from typing import Final

from tests.docs.console import Session, Step, steps_of
from tests.docs.output import WIDTH, tidy

PATIENCE_S: Final = 15.0
"""How long to wait for the output that the page shows. A house starts within this time."""


def record(session: Session, steps: list[Step]) -> None:
    """Run the steps, and update their output in the session's page."""
    text = session.page.read_text(encoding="utf-8")
    lines = text.splitlines()
    updates = []
    for step in steps:
        shown = step.expected
        wrong = session.run(step)
        printed = _wrapped(session.printed)
        if step.terminal == "editor" or lines[step.line - 1].startswith("<!--") or step.command.startswith("make "):
            continue
        verdict = f"  # DIFFERS: {wrong.splitlines()[0]}" if wrong else ""
        sys.stdout.write("\n".join([f"$ {step.command}{verdict}", *printed, ""]))
        is_complete = bool(shown) and "..." not in "".join(shown)
        if wrong or not is_complete:
            updates.append((step, printed))
    for step, printed in reversed(updates):
        first = step.line - 1 + len(step.command.splitlines())
        fence = next(line for line in lines[first:] if line.strip() == "```")
        lines[first : first + len(step.expected)] = [(fence.rstrip("`") + line).rstrip() for line in printed]
    if session.page.read_text(encoding="utf-8") != text:
        sys.exit(f"{session.page} was edited meanwhile, and has not been updated")
    session.page.write_text("\n".join([*lines, ""]), encoding="utf-8")


def _wrapped(printed: str) -> list[str]:
    wrapper = textwrap.TextWrapper(WIDTH, subsequent_indent="    ", break_long_words=False, break_on_hyphens=False)
    return [part for line in tidy(printed).splitlines() for part in wrapper.wrap(line) or [""]]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("page", type=Path)
    parser.add_argument("--without-a-house", action="store_true", help="run only that section of an agent's page")
    args = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="kv-") as home, closing(Session(args.page, Path(home))) as session:
        session.wait_s = PATIENCE_S
        record(session, steps_of(args.page, without_a_house=args.without_a_house))


if __name__ == "__main__":
    main()
