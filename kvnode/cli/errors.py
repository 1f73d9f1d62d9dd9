"""Turns an error into one line and an exit code. docs/reference/cli.md lists the codes."""

from __future__ import annotations

import contextlib
import errno
import os
import sys
from collections.abc import Iterator, Sequence
from enum import IntEnum
from types import ModuleType
from typing import TYPE_CHECKING, Final

from kvnode.data.system.journal import WARNING, for_stream
from kvnode.data.text.printable import printable
from kvnode.service.errors import ServiceError

if TYPE_CHECKING:
    import asyncclick as click


class Exit(IntEnum):
    """Exit codes. Scripts rely on them."""

    OK = 0
    NOT_FOUND = 1
    USAGE = 2
    UNREACHABLE = 3
    REFUSED = 4
    ACK_TIMEOUT = 5
    DIVERGED = 6
    FAILED = 70
    INTERRUPTED = 130


EXIT_MEANING: Final = {
    Exit.OK: "success",
    Exit.NOT_FOUND: "the value does not exist, or the tested condition is false",
    Exit.USAGE: "the command line, a value or an input file is invalid; nothing was sent, unless the command says "
    "what it has done",
    Exit.UNREACHABLE: "no node could be reached, or none answered in time; with kv onewire scan, no owserver",
    Exit.REFUSED: "the node refused the request: a failed compare-and-set, an exceeded limit or a conflict; or a "
    "device did not carry out a command",
    Exit.ACK_TIMEOUT: "the write was applied, but not acknowledged at the requested level; its dot is printed. "
    "Or a command has not been carried out, but still may be",
    Exit.DIVERGED: "kv verify found nodes that know the same changes but hold different values",
    Exit.FAILED: "any other failure, such as an internal error or a full disk",
    Exit.INTERRUPTED: "interrupted by Ctrl-C (except for watch, which then exits with 0)",
}

_CODES: Final = {
    "not_found": Exit.NOT_FOUND,
    "no_history": Exit.NOT_FOUND,
    "unavailable": Exit.UNREACHABLE,
    "timeout": Exit.UNREACHABLE,
    "stopping": Exit.UNREACHABLE,
    "overloaded": Exit.UNREACHABLE,
    "behind": Exit.UNREACHABLE,
    "snapshot_gone": Exit.UNREACHABLE,
    "closed": Exit.UNREACHABLE,
    "protocol_error": Exit.UNREACHABLE,
    "ack_timeout": Exit.ACK_TIMEOUT,
    "store_unavailable": Exit.ACK_TIMEOUT,
    "bad_value": Exit.USAGE,
    "bad_state": Exit.USAGE,
    "bad_path": Exit.USAGE,
    "bad_address": Exit.USAGE,
}


class CliError(Exception):
    """An error detected by ``kv`` itself, ready to print. `lines` holds multiple errors, one per line."""

    def __init__(self, message: str, code: Exit = Exit.FAILED, *, lines: Sequence[str] = ()) -> None:
        super().__init__(message)
        self.exit = code
        self.lines = tuple(lines)


def usage(message: str) -> CliError:
    """Build the error for an invalid command line, value or file."""
    return CliError(message, Exit.USAGE)


@contextlib.contextmanager
def reported(*sorts: type[Exception], code: Exit = Exit.USAGE, subject: str = "") -> Iterator[None]:
    """Turn these exceptions into a CliError with their message, which follows the option or file `subject`."""
    try:
        yield
    except sorts as error:
        raise CliError(f"{subject}: {error}" if subject else str(error), code) from None


def unwrap(exc: BaseException) -> BaseException:
    """Return the error to report: the first leaf of a group, preferring errors to cancellation."""
    while isinstance(exc, BaseExceptionGroup):
        leaves = exc.exceptions
        exc = next((e for e in leaves if isinstance(e, (Exception, BaseExceptionGroup))), leaves[0])
    return exc


def complain(text: str) -> None:
    """Print to standard error, prefixing each line with ``kv:``. Write errors cannot be reported and are ignored."""
    with contextlib.suppress(OSError, AttributeError):
        lines = (for_stream(sys.stderr, f"kv: {printable(line)}", WARNING) for line in text.splitlines())
        sys.stderr.write("".join(f"{line}\n" for line in lines))
        sys.stderr.flush()


def explain(exc: BaseException) -> tuple[Exit, str]:
    """Return the exit code and message for an error, without the leading ``kv:``.

    The message is one line, unless the error lists several problems.
    """
    if sys.platform != "linux" and _lacks_system_feature(exc.__cause__ or exc):
        return Exit.FAILED, "this command needs Linux; run it on one of the hosts"
    code, text = _explain(exc)
    if isinstance(exc, CliError) and exc.lines:
        return code, "\n".join(exc.lines)
    return code, " ".join(text.split()) or type(exc).__name__


def _lacks_system_feature(exc: BaseException) -> bool:
    """Return True if an error means that this system's Python lacks a part of the standard library."""
    if isinstance(exc, ImportError):
        return exc.name in sys.stdlib_module_names
    if isinstance(exc, AttributeError):
        return isinstance(exc.obj, ModuleType) and exc.obj.__name__ in sys.stdlib_module_names
    return isinstance(exc, NotImplementedError)


def _explain(exc: BaseException) -> tuple[Exit, str]:
    import asyncclick as click  # programs that only complain do without it

    if isinstance(exc, CliError):
        return exc.exit, str(exc)
    if isinstance(exc, ServiceError):
        return Exit(exc.exit_code), str(exc)
    if isinstance(exc, click.UsageError):
        return Exit.USAGE, _usage_text(exc)
    if isinstance(exc, click.ClickException):
        return _chosen(exc), exc.format_message()
    code = getattr(exc, "code", None)
    if isinstance(code, str) and hasattr(exc, "message"):
        if getattr(exc, "fields", {}).get("codes") == ["login_required"]:  # every node was reached, and refused
            code = "login_required"
        return _CODES.get(code, Exit.REFUSED), _code_text(code, exc)
    if isinstance(exc, TimeoutError):
        return Exit.UNREACHABLE, "the node did not answer in time"
    if isinstance(exc, OSError):
        name = f"{exc.filename}: " if exc.filename else ""
        if exc.errno == errno.EROFS and (folder := os.environ.get("KV_LASTING_DIR")):
            return Exit.FAILED, f"{name}this would vanish with the container; choose a place in {folder}"
        return Exit.FAILED, f"{name}{exc.strerror or exc}"
    if isinstance(exc, MemoryError):
        return Exit.FAILED, "out of memory"
    return Exit.FAILED, f"internal error: {type(exc).__name__}: {exc} (KV_DEBUG=1 prints the traceback)"


def _chosen(exc: click.ClickException) -> Exit:
    """Return the exit code chosen by a plug-in's exception type. click's default of 1 does not count."""
    if exc.exit_code == 1:
        return Exit.USAGE
    return next((code for code in Exit if code == exc.exit_code), Exit.FAILED)


def _code_text(code: str, exc: BaseException) -> str:
    """Return the node's message and the dots that it concerns."""
    message = str(getattr(exc, "message", "")) or code
    dots = ", ".join(text for text in map(str, getattr(exc, "dots", ())) if text not in message)
    if code == "cas_failed" and "already" in message.split():
        return f"{message}: {dots}"
    if code == "cas_failed":
        return f"{message}; there is now {dots or 'no value'}"
    return f"{message}; dot {dots}" if dots else message


def _usage_text(exc: click.UsageError) -> str:
    text = exc.format_message().strip().rstrip(".")
    path = exc.ctx.command_path if exc.ctx else "kv"
    if not text[1:2].isupper():  # keep acronyms such as TLS
        text = text[:1].lower() + text[1:]
    return f"{text} (see {path} --help)"
