"""The entry points: the console script ``kv``, which may use a helper, and ``python -m kvnode``, which never does.

:mod:`kvnode.cli.launcher` explains the helper, and why this module imports so little.

Units on users' disks run ``python -m kvnode``, so that must keep working.
"""

import _signal  # type: ignore[import-not-found]  # it has no stubs
import os
import sys

TYPE_CHECKING = False
if TYPE_CHECKING:
    from kvnode.cli.launcher.context import Helper


def run() -> None:
    """The console script."""
    if _signal.getsignal(_signal.SIGINT) is _signal.default_int_handler:
        _signal.signal(_signal.SIGINT, _signal.SIG_DFL)  # no traceback
    try:
        missing_helper = _hand_over()
    except Exception:  # the helper only saves time, so none of its failures may reach the command
        missing_helper = None
    user = os.geteuid() if missing_helper else None
    code = _run_here()
    if missing_helper and os.geteuid() == user:  # sudo kv may have become the owner of the containers
        from contextlib import suppress

        with suppress(Exception):
            from kvnode.cli.launcher.starting import start_if_repeated

            start_if_repeated(missing_helper)  # after the command, which would otherwise compete with its imports
    sys.exit(code)


def _hand_over() -> "Helper | None":
    """Have a worker run the command, and end this process. Otherwise return the helper that is missing, if any."""
    if not _is_console_script() or not _suits_worker():
        return None

    from kvnode.cli.launcher.context import Helper
    from kvnode.cli.launcher.delegation import NoHelper, delegate

    helper = Helper()
    try:
        delegate(helper.socket_path)
    except NoHelper:
        return helper


def _is_console_script() -> bool:
    """Return False for ``python -c``, and for a program that has used ``kvnode.cli``: a helper lacks its changes."""
    return sys.orig_argv[-len(sys.argv) :] == sys.argv and "kvnode.cli" not in sys.modules


def _suits_worker() -> bool:
    """Return True for Tab and for the data commands, unless they need more than a worker can take over."""
    from kvnode.cli.launcher import DATA_COMMANDS, from_command, is_enabled

    if not is_enabled() or None in (sys.stdin, sys.stdout, sys.stderr):
        return False
    if os.environ.get("_KV_COMPLETE"):
        return True
    words = from_command(sys.argv[1:])
    if not words or words[0] not in DATA_COMMANDS:
        return False
    if words[0] == "watch" and "--" in words:  # it starts programs, which belong in the caller's job
        return False
    if any(word.endswith("/dev/tty") for word in words):  # a worker has no controlling terminal
        return False

    from kvnode.cli.launcher.terminal import needs_job_control

    return not needs_job_control()


def _run_here() -> int:
    from kvnode.cli.process import run_command

    return run_command()


if __name__ == "__main__":
    sys.exit(_run_here())
