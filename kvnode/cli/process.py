"""Runs a command as the whole life of this process: the setup before the slow imports, and the end after it."""

from __future__ import annotations

import gc
import os
import signal
import sys
from typing import Final

from kvnode.cli.launcher import from_command

_FILES: Final = ("stdin", "stdout", "stderr")


def run_command() -> int:
    """Run the command in ``sys.argv``, and return its exit code."""
    _open_standard_files()
    if os.environ.get("HOME") == "":  # Python would take it for the root folder
        del os.environ["HOME"]
    # Ctrl-C while modules are loaded would print a traceback. (A shell may have it ignored.)
    if signal.getsignal(signal.SIGINT) is signal.default_int_handler:
        signal.signal(signal.SIGINT, signal.SIG_DFL)
    gc.disable()  # imports make hardly any garbage
    if not _find_containers(sys.argv[1:]):
        from kvnode.cli.errors import Exit

        return Exit.USAGE
    from kvnode.cli import ctrl_c
    from kvnode.cli.main import main

    gc.freeze()
    gc.enable()
    code = main()
    ctrl_c.before_exit()
    gc.freeze()  # or Python would search all modules for garbage before it ends
    return code


def _find_containers(words: list[str]) -> bool:
    """Lead this process to the machine's containers, unless its command runs a node of its own.

    If their settings are wrong, say so and return False.
    """
    from kvnode.data.system.user_folders import COMPOSE_DIR, NODE_VARIABLE, containers_link

    match from_command(words):
        case ["demo" | "up" | "help" | "version", *_] | ["node", "run", *_]:
            ignores_containers = True
        case ["plugins", "add" | "remove", *plugins] if not any(word.lower().endswith(".py") for word in plugins):
            ignores_containers = True  # pip may need root
        case _:
            ignores_containers = _is_under_sudo() and "--system" in words
    if ignores_containers:
        if os.environ.get(COMPOSE_DIR):  # inherited from another kv
            os.environ.pop(NODE_VARIABLE, None)
        os.environ[COMPOSE_DIR] = ""
        return True
    if not _is_under_sudo() and containers_link(os.environ) is None:
        return True
    from kvnode.service.errors import ServiceError

    try:
        _follow_link(_compose_folder(words))
    except ServiceError as error:
        from kvnode.cli.errors import complain

        complain(str(error))
        return False
    return True


def _follow_link(compose_folder: str | None) -> None:
    """Set the variables that lead to the linked containers, unless the command is to link others."""
    from kvnode.service.containers import linked_variables

    if _is_under_sudo():
        was_off = sys.dont_write_bytecode
        sys.dont_write_bytecode = True  # in a clone, root would leave this module's cache in the user's folder
        from kvnode.cli.sudo import return_to_owner

        sys.dont_write_bytecode = was_off
        return_to_owner(compose_folder)
    if compose_folder is None:
        os.environ.update(linked_variables(os.environ))


def _is_under_sudo() -> bool:
    return "SUDO_UID" in os.environ and sys.platform == "linux" and os.geteuid() == 0


def _compose_folder(words: list[str]) -> str | None:
    """Return the value of ``--compose``, for the commands that have this option."""
    match from_command(words):
        case ["node", "install", *options] | ["restore", *options]:
            for word, following in zip(options, [*options[1:], ""], strict=False):
                option, has_value, value = word.partition("=")
                if option == "--compose":
                    return value if has_value else following
    return None


def _open_standard_files() -> None:
    """Open what an init script or cron has left closed: else the next file that is opened, a store or a connection,
    would get the descriptor, and what is meant for people would go there.
    """
    for fd, name in enumerate(_FILES):
        try:
            os.fstat(fd)
        except OSError:
            os.open(os.devnull, os.O_RDWR)  # gets the lowest free number, which is this one
            if name == "stderr":
                sys.stderr = open(fd, "w", encoding="utf-8", closefd=False)  # noqa: SIM115  # as long as the program
