"""The launcher: hands a data command to a process that has done the imports, or else runs the command itself.

Imports are nine tenths of what ``kv get`` costs. As with Mercurial's ``chg``, three processes share the work:

* The **launcher** is the ``kv`` that the user has started. It passes signals on, and ends as its command does.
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

import _signal  # type: ignore[import-not-found]  # it has no stubs
import os
import sys

DATA_COMMANDS = ("get", "set", "list", "delete", "watch")
SWITCH = "KV_HELPER"
"""With the value 0, no helper is used or started."""
IDLE_S = 600
"""A helper starts after the second command within this time, and ends after this time without one."""
ACCEPTED = b"!"


def launch() -> int:
    """Have the command in ``sys.argv`` run, and return its exit code."""
    if _signal.getsignal(_signal.SIGINT) is _signal.default_int_handler:
        _signal.signal(_signal.SIGINT, _signal.SIG_DFL)  # no traceback
    if not _suits_worker():
        return _run_here()

    from .context import Helper
    from .delegation import NoHelper, delegate

    try:
        helper = Helper()
        delegate(helper.socket_path)
    except NoHelper:
        pass
    except OSError:  # no helper could serve this process
        return _run_here()
    code = _run_here()

    from .starting import start_if_repeated

    start_if_repeated(helper)  # after the command, which would otherwise compete with the helper's imports
    return code


def from_command(words: list[str]) -> list[str]:
    """Return the arguments from the command's name on. The global options before it all have values."""
    while words and words[0].startswith("-"):
        words = words[1:] if "=" in words[0] else words[2:]
    return words


def _suits_worker() -> bool:
    """Return True for Tab and for the data commands, unless they need more than a worker can take over."""
    if os.environ.get(SWITCH, "").strip().lower() in ("0", "false", "no", "off"):
        return False
    if None in (sys.stdin, sys.stdout, sys.stderr):
        return False
    if sys.orig_argv[-len(sys.argv) :] != sys.argv:  # not the console script, but python -c or the like
        return False
    if os.environ.get("_KV_COMPLETE"):
        return True
    words = from_command(sys.argv[1:])
    if not words or words[0] not in DATA_COMMANDS:
        return False
    if words[0] == "watch" and "--" in words:  # it starts programs, which belong in the caller's job
        return False

    from .terminal import needs_job_control

    names_terminal = any(word.endswith("/dev/tty") for word in words)  # a worker has no controlling terminal
    return not names_terminal and not needs_job_control()


def _run_here() -> int:
    from kvnode.cli.process import run_command

    return run_command()
