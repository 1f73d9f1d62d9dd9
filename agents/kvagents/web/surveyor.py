"""The child process of :mod:`.uses`: reads entries, and writes their survey, warnings, or an edit's consequences."""

from __future__ import annotations

import pickle
import signal
import sys
from contextlib import redirect_stdout
from typing import Any

from kvagents.framework.running.consequences import consequences
from kvagents.framework.running.edits import Edit
from kvagents.framework.running.lint_tree import Linter
from kvagents.framework.running.survey import Survey, survey
from kvnode.codec.value_bytes import unpack
from kvnode.core.path import Path


def main() -> None:
    """Plan all agents. The plans themselves stay here, since loading them would import the agents."""
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)  # end silently if the server has stopped
    entries, *question = pickle.load(sys.stdin.buffer)  # noqa: S301  # written by our parent
    with redirect_stdout(sys.stderr):  # a third-party agent may print
        result = _answer(_unpacked(entries), question)
    pickle.dump(result, sys.stdout.buffer)


def _answer(entries: dict[Path, Any], question: list[Any]) -> object:
    match question:
        case ["consequences", written, deleted]:
            change = Edit(_unpacked(written), set(map(Path.parse, deleted)))
            return consequences(entries, change, may_follow=True)
        case ["names", top, is_house]:
            return Linter(entries, top, is_house=is_house).names()
        case ["warnings", top, is_house, values, hosts]:
            return [str(warning) for warning in Linter(entries, top, is_house=is_house).warnings(values, hosts)]
        case _:
            surveyed = survey(entries)
            return Survey(points=surveyed.points, uses=surveyed.uses)


def _unpacked(entries: dict[str, bytes]) -> dict[Path, Any]:
    return {Path.parse(path): unpack(data) for path, data in entries.items()}


if __name__ == "__main__":
    main()
