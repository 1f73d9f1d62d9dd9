"""The launcher: hands a data command to a process that has done the imports, or else runs the command itself.

Imports are nine tenths of what ``kv get`` costs. As with Mercurial's ``chg``, three processes share the work:

* The **launcher** is the ``kv`` that the user has started, see ``kvnode/__main__.py``. It passes signals on, and ends
  as its command does.
* The **helper** has imported the data commands, and waits at a socket. It never sees a command, a key or a value.
* A **worker** is a fork of the helper. It takes the launcher's arguments, variables, folder and open files, runs the
  ordinary command, and ends.

What a process cannot hand over, such as its rights, is its *context*. A helper serves only the context that started it.

One command goes like this:

1. The launcher connects. The helper compares their contexts, checks that its code is current, and forks.
2. The worker sends its process id. The launcher sends the request.
3. The worker takes the launcher's place, and sends ``ACCEPTED``.
4. The worker runs the command, and sends the exit code.

If anything fails before ``ACCEPTED``, the launcher runs the command. After it, the launcher never does, so no write
is sent twice. If the launcher ends first, the kernel kills the worker.

=============== ========================================================================
module          job
=============== ========================================================================
context         Describes a context, and names its helper's socket
delegation      The launcher's side of a command
terminal        Finds out whether a command needs the terminal's job control
starting        Decides whether to start a helper, and starts it
helper          The helper's life
preload         The helper's imports
worker          The worker's side of a command
=============== ========================================================================

Every command pays for what this module and the first three import. So they use only what Python has loaded anyway,
and the built-in modules behind ``signal`` and ``socket``. Even ``typing`` would cost more than all their work.
"""

import os
import sys

DATA_COMMANDS = ("get", "set", "list", "delete", "watch")
SWITCH = "KV_HELPER"
"""With the value 0, no helper is used or started."""
IDLE_S = 600
"""A helper starts after the second command within this time, and ends after this time without one."""
ACCEPTED = b"!"


def is_enabled() -> bool:
    """Return True on Linux, unless the user has switched the helper off."""
    is_off = os.environ.get(SWITCH, "").strip().lower() in ("0", "false", "no", "off")
    return sys.platform == "linux" and not is_off


def from_command(words: list[str]) -> list[str]:
    """Return the arguments from the command's name on. The global options before it all have values."""
    while words and words[0].startswith("-"):
        words = words[1:] if "=" in words[0] else words[2:]
    return words
