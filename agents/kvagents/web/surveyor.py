"""The child process of :mod:`.uses`: reads entries, and writes their survey, or an edit's consequences."""

from __future__ import annotations

import pickle
import signal
import sys
from contextlib import redirect_stdout
from typing import Any

from kvagents.framework.running.consequences import consequences
from kvagents.framework.running.edits import Consequences, Edit
from kvagents.framework.running.survey import Survey, survey
from kvnode.codec.value_bytes import unpack
from kvnode.core.path import Path


def main() -> None:
    """Plan all agents. The plans themselves stay here, since loading them would import the agents."""
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)  # end silently if the server has stopped
    entries, edit = pickle.load(sys.stdin.buffer)  # noqa: S301  # written by our parent
    result: Survey | Consequences
    with redirect_stdout(sys.stderr):  # a third-party agent may print
        if edit is None:
            found = survey(_unpacked(entries))
            result = Survey(points=found.points, uses=found.uses)
        else:
            written, deleted = edit
            change = Edit(_unpacked(written), set(map(Path.parse, deleted)))
            result = consequences(_unpacked(entries), change, may_follow=True)
    pickle.dump(result, sys.stdout.buffer)


def _unpacked(entries: dict[str, bytes]) -> dict[Path, Any]:
    return {Path.parse(path): unpack(data) for path, data in entries.items()}


if __name__ == "__main__":
    main()
