"""Job control. The kernel stops a background job that uses its terminal, but it would not stop that job's worker."""

import os
import sys

from . import from_command

_STDIN_NAMES = ("-", "/dev/stdin", "/dev/fd/0", "/proc/self/fd/0")


def needs_job_control() -> bool:
    """Return True if this is a background job, and its command may do something for which the kernel stops it."""
    if _is_in_background(0) and _may_read(from_command(sys.argv[1:])):
        return True
    return any(_is_in_background(fd) and _stops_writers(fd) for fd in (1, 2))


def _is_in_background(fd: int) -> bool:
    try:
        return os.tcgetpgrp(fd) != os.getpgrp()
    except OSError:  # not our terminal
        return False


def _may_read(words: list[str]) -> bool:
    if words[:1] == ["delete"]:
        return "--yes" not in words
    return any(word.removeprefix("--file=") in _STDIN_NAMES for word in words)


def _stops_writers(fd: int) -> bool:
    """Return True after ``stty tostop``."""
    import termios

    _, _, _, local_modes, *_ = termios.tcgetattr(fd)
    return bool(local_modes & termios.TOSTOP)
