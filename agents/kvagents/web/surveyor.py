"""The child process of :mod:`.uses`: reads entries from standard input, and writes their survey."""

from __future__ import annotations

import pickle
import signal
import sys
from contextlib import redirect_stdout

from kvagents.framework.running.survey import Survey, survey
from kvnode.codec.value_bytes import unpack
from kvnode.core.path import Path


def main() -> None:
    """Plan all agents. The plans themselves stay here, since loading them would import the agents."""
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)  # end silently if the server has stopped
    given = pickle.load(sys.stdin.buffer)  # noqa: S301  # written by our parent
    with redirect_stdout(sys.stderr):  # a third-party agent may print
        found = survey({Path.parse(path): unpack(data) for path, data in given.items()})
    pickle.dump(Survey(points=found.points, uses=found.uses), sys.stdout.buffer)


if __name__ == "__main__":
    main()
