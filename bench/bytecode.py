"""Modules compiled beforehand, as pip does when it installs them.

Where Python may not write bytecode (PYTHONDONTWRITEBYTECODE, a read-only folder), every process that starts from a
source tree compiles all modules anew: 0.14 s of CPU for a node. An installed kvnode never does.
"""

from __future__ import annotations

import compileall

import kvagents
import kvhouse
import kvnode


def compile_kvnode() -> None:
    """Compile what has changed since the last time; the bytecode stays beside the modules."""
    for folder in (*kvnode.__path__, *kvagents.__path__, *kvhouse.__path__):
        compileall.compile_dir(folder, quiet=1)
