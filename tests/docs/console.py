"""Runs the ``console`` blocks of a Markdown page as a reader would type them, and compares what is printed.

A block holds commands after ``$ `` (continued as in a shell) and, below each, what it prints.
output.py says what may differ; ``<!-- varies: 21.5 4140 -->`` before a block adds words, such as readings. A block
titled ``terminal 2`` is typed into a second terminal. A program that stays in the foreground (``kv node run``, ``kv
watch``, an agent) holds its terminal until a line ``^C``; a block without a command shows what it prints meanwhile.
A command that ends in `` &`` runs in the background until ``kill %1``, or the end of the page. A block of another
language whose title is a file name, such as ``yaml title="house.yaml"``, is written to that file.
A command may fail only if the page shows the error: a first line that begins with ``kv: `` or ``error: ``.

The ports of nodes, the web server and simulators are replaced by free ones, and ``[::]`` by loopback.
The comment ``<!-- with a node -->`` starts a node. The home and working folder is new, and shown as ``/home/you``.
Commands of make are dry runs: this is part of ``make test``, and tests/cli/test_demo.py runs the demo.
"""

from __future__ import annotations

import os
import re
import shlex
import signal
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from itertools import count
from pathlib import Path
from typing import Final

from kvnode.testing.processes import free_port
from tests.docs.output import PAGE_PORTS, beginning, matches, tidy
from tests.docs.sources import ROOT

KV: Final = (sys.executable, "-m", "tests.docs.kv")
WAIT_S: Final = 40.0
"""Timeout for a command to exit or an expected line to appear."""
RETRY_S: Final = 0.2
MISMATCH: Final = "expected:"
"""Begins the description of a step that has printed something else than its page shows."""
READS: Final = re.compile(
    r"^kv (get|list|tree|status|dump|gc|errors|why|holds|verify|diff"
    r"|series (list|query)|ems (plan|why)|http plot|rules trace|conflicts list|mqtt clients|(node|agent) status)\b"
)
"""Commands that are retried: nodes and agents that have just started need a moment."""
FOREGROUND: Final = re.compile(
    r"^(env )?(\S+=\S+ )*"
    r"(kv (up|node run|watch(?!.* --snapshot)|event watch|agent (run|simulate)|web(?= -|$)))\b"
)

_FENCE: Final = re.compile(r"^( *)```console(?: +title=\"(?P<title>[^\"]*)\")? *$")
_FILE: Final = re.compile(r"^( *)```(?!console)\w+ +title=\"(?P<title>[\w./-]+\.\w+)\" *$")
_PLAIN: Final = re.compile(r"\w+( +([\w@%+=:,./-]+|'[^']*'))*( +#.*)?")
"""A command in which a shell would only split the words."""
_EXPORT: Final = re.compile(r"export (\w+)=(.*)")
_KILL: Final = re.compile(r"kill( %\d)+")
_KNX_PORT: Final = "23671"
_PORT: Final = re.compile(rf"\b{PAGE_PORTS}\b")
_VARIES: Final = re.compile(r" *<!-- varies: (.*) -->")


@dataclass(frozen=True, slots=True)
class Step:
    """Something typed (empty: nothing, look at what the program prints) and what the page says it prints."""

    line: int
    terminal: str
    command: str
    expected: tuple[str, ...]
    varying: tuple[str, ...] = ()

    @property
    def starts_a_program(self) -> bool:
        """True if the command keeps running, in the background or in its terminal."""
        return self.command.endswith(" &") or FOREGROUND.match(unwrapped(self.command)) is not None


def unwrapped(text: str) -> str:
    """Join the lines that end in a backslash with the next."""
    return re.sub(r" +\\\n *", " ", text)


def steps_of(page: Path, *, without_a_house: bool = False) -> list[Step]:
    """The steps of a page, in order. On an agent's page, the section "Without a house" is a session of its own."""
    is_in_section = False
    varying: tuple[str, ...] = ()
    steps: list[Step] = []
    lines = iter(enumerate(page.read_text(encoding="utf-8").splitlines(), start=1))
    for start, line in lines:
        if line.startswith("## "):
            is_in_section = line == "## Without a house" and page.parent.name == "agents"
        if is_in_section != without_a_house:
            continue
        if line == "<!-- with a node -->":
            ready = "kvnode attic ready on 127.0.0.1:27590"
            steps.append(Step(start, "", "kv node run --name attic --data ./attic &", (ready,)))
        if comment := _VARIES.fullmatch(line):
            varying = tuple(comment[1].split())
        fence = _FENCE.match(line) or _FILE.match(line)
        if fence is None:
            continue
        block: list[tuple[int, str]] = []
        for number, inner in lines:
            if inner.strip() == "```":
                break
            block.append((number, inner.removeprefix(fence[1])))
        if fence.re is _FILE:
            steps.append(Step(start, "editor", _saving(fence["title"], [text for _, text in block]), ()))
        else:
            steps += _steps_of_block(block, fence["title"] or "", varying)
            varying = ()
    return steps


def _saving(name: str, lines: list[str]) -> str:
    """Return a command that writes a file."""
    return "\n".join([f"mkdir -p {Path(name).parent} && cat > {name} <<'END-OF-FILE'", *lines, "END-OF-FILE"])


def _steps_of_block(block: list[tuple[int, str]], terminal: str, varying: tuple[str, ...]) -> list[Step]:
    steps: list[Step] = []
    command, number, expected = "", block[0][0] if block else 0, list[str]()
    goes_on = False
    for at, line in block:
        if goes_on:
            command += "\n" + line.removeprefix("> ")
        elif line.startswith("$ ") or line == "^C":
            if command or expected:
                steps.append(Step(number, terminal, command, tuple(expected), varying))
            command, number, expected = line.removeprefix("$ "), at, []
        else:
            expected.append(line)
            continue
        goes_on = command.endswith(("\\", "|")) or _has_open_quote(command)
    if command or expected:
        steps.append(Step(number, terminal, command, tuple(expected), varying))
    return steps


def _has_open_quote(command: str) -> bool:
    try:
        shlex.split(command, comments=True)
    except ValueError:
        return True
    return False


class Foreground:
    """A program that holds a terminal."""

    def __init__(self, command: str | list[str], cwd: Path, env: dict[str, str]) -> None:
        self.process = subprocess.Popen(
            ["bash", "-c", f"exec {command}"] if isinstance(command, str) else command,
            cwd=cwd,
            env=env,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            start_new_session=True,
        )
        self._unseen = ""
        self._has_ended = False
        self._changed = threading.Condition()
        self._reader = threading.Thread(target=self._read, daemon=True)
        self._reader.start()

    def _read(self) -> None:
        assert self.process.stdout is not None
        for line in self.process.stdout:
            with self._changed:
                self._unseen += line
                self._changed.notify_all()
        with self._changed:
            self._has_ended = True
            self._changed.notify_all()

    def expect(self, beginning_of: Callable[[str], str | None], wait_s: float) -> tuple[bool, str]:
        """Wait until the output has the expected beginning, and consume that. Else return False, and all output."""
        with self._changed:
            self._changed.wait_for(lambda: self._has_ended or beginning_of(self._unseen) is not None, wait_s)
            printed = self._unseen
            start = beginning_of(printed)
            if start is None:
                self._unseen = ""
                return False, printed
            lines = tidy(printed).splitlines(keepends=True)
            length = start.count("\n")
            self._unseen = "".join(lines[length:])
            return True, "".join(lines[:length])

    def find(self, pattern: str) -> str:
        """Wait until the output matches, and return the pattern's first group."""
        with self._changed:
            found = self._changed.wait_for(lambda: re.search(pattern, self._unseen), WAIT_S)
            assert found, f"expected {pattern!r}, printed:\n{self._unseen}"
            return found[1]

    def interrupt(self, number: signal.Signals = signal.SIGINT) -> tuple[int, str]:
        """Ctrl-C; the exit code and what was printed since the last look."""
        self.process.send_signal(number)
        try:
            code = self.process.wait(WAIT_S)
        except subprocess.TimeoutExpired:
            self.kill()
            return -1, "it did not end on Ctrl-C"
        self._reader.join(WAIT_S)
        self.close()
        return code, self._unseen

    def kill(self) -> None:
        """Kill the program and its children."""
        if self.process.poll() is None:
            os.killpg(self.process.pid, signal.SIGKILL)
            self.process.wait()
        self._reader.join(WAIT_S)
        self.close()

    def close(self) -> None:
        """Close its output pipe."""
        assert self.process.stdout is not None
        self.process.stdout.close()


@dataclass(slots=True)
class Session:
    """The terminals of one page. Plain commands of kv run without a shell, so that they can be forked."""

    page: Path
    home: Path
    wait_s: float = WAIT_S
    printed: str = ""
    """The output of the last step, with the page's ports and home folder."""
    running: dict[str, Foreground] = field(default_factory=dict)
    ports: dict[str, str] = field(default_factory=dict)
    exported: dict[str, dict[str, str]] = field(default_factory=dict)
    """The variables of each terminal."""

    def __post_init__(self) -> None:
        kv = self.home / ".local/bin/kv"
        kv.parent.mkdir(parents=True)
        kv.write_text(f'#!/bin/sh\nexec {shlex.join(KV)} "$@"\n', encoding="utf-8")
        kv.chmod(0o755)

    def run(self, step: Step) -> str | None:
        """Run one step. Return a description of the mismatch, or None if it behaves as documented."""
        step = replace(step, expected=tuple(line.replace("[::]", "127.0.0.1") for line in step.expected))
        self.printed = ""
        program = self.running.get(step.terminal)
        if step.command == "^C":
            return self._interrupt(step)
        if not step.command:
            return "no program runs in this terminal" if program is None else self._expect(program, step)
        if program is not None:
            return "the program before still runs in this terminal: end it by ^C"
        command = self._with_ports(step.command if step.terminal == "editor" else unwrapped(step.command))
        if export := _EXPORT.fullmatch(command):
            words = ["bash", "-ec", f'value={export[2]}; printf %s "$value"']
            value = subprocess.check_output(words, cwd=self.home, env=self._env(step.terminal), text=True)
            self.exported.setdefault(step.terminal, {})[export[1]] = value
            return None
        if _KILL.fullmatch(command):
            return self._kill(command.split()[1:])
        if step.starts_a_program:
            is_job = command.endswith(" &")
            name = next(f"%{n}" for n in count(1) if f"%{n}" not in self.running) if is_job else step.terminal
            command = command.removesuffix(" &")
            program = self.running[name] = Foreground(
                self._words(command) or command, self.home, self._env(step.terminal)
            )
            return self._expect(program, step)
        return self._once(command, step)

    def close(self) -> None:
        """Kill the programs that are still running."""
        for program in self.running.values():
            program.kill()

    def _expect(self, program: Foreground, step: Step) -> str | None:
        def beginning_of(printed: str) -> str | None:
            return beginning(step.expected, self._as_on_page(printed), step.varying)

        has_matched, printed = program.expect(beginning_of, self.wait_s)
        self.printed = self._as_on_page(printed)
        return None if has_matched else self._mismatch(step)

    def _mismatch(self, step: Step) -> str:
        return "\n".join([MISMATCH, *step.expected, "printed:", self.printed])

    def _words(self, command: str) -> list[str] | None:
        name, _, rest = command.partition(" ")
        if name == "kv" and _PLAIN.fullmatch(command):
            return [*KV, *shlex.split(rest, comments=True)]
        return None

    def _kill(self, jobs: list[str]) -> str | None:
        for job in jobs:
            if job not in self.running:
                return f"there is no job {job}"
            code, printed = self.running.pop(job).interrupt(signal.SIGTERM)
            if code not in (0, -signal.SIGTERM):
                return f"exit code {code} of {job}:\n{printed}"
        return None

    def _once(self, command: str, step: Step) -> str | None:
        deadline = time.monotonic() + (self.wait_s if READS.match(command) else 0)
        wrong = self._try(command, step)
        while wrong is not None and time.monotonic() < deadline:
            time.sleep(RETRY_S)
            wrong = self._try(command, step)
        return wrong

    def _try(self, command: str, step: Step) -> str | None:
        cwd = ROOT if command.startswith("make ") else self.home
        done = subprocess.run(
            self._words(command) or ["bash", "-c", re.sub("^make ", "make --dry-run ", command)],
            cwd=cwd,
            env=self._env(step.terminal),
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=WAIT_S * 2,
            check=False,
        )
        self.printed = self._as_on_page(done.stdout)
        may_fail = bool(step.expected) and step.expected[0].startswith(("kv: ", "error: ", "Error: "))
        if done.returncode and not may_fail:
            return f"exit code {done.returncode}:\n{done.stdout}"
        if step.expected and not matches(step.expected, self.printed, step.varying):
            return self._mismatch(step)
        return None

    def _interrupt(self, step: Step) -> str | None:
        program = self.running.pop(step.terminal, None)
        if program is None:
            return "no program runs in this terminal"
        code, printed = program.interrupt()
        if code:
            return f"exit code {code} after ^C:\n{printed}"
        if not step.expected:
            return None
        self.printed = self._as_on_page(printed)
        return None if matches(("...", *step.expected), self.printed, step.varying) else self._mismatch(step)

    def _env(self, terminal: str) -> dict[str, str]:
        keep = {key: value for key, value in os.environ.items() if not key.startswith(("KV", "PYTEST", "XDG_"))}
        return keep | {
            "HOME": str(self.home),
            "XDG_RUNTIME_DIR": str(self.home),
            **self.exported.get(terminal, {}),
            # The default for nodes without --listen.
            "KVNODE_LISTEN": f"127.0.0.1:{self._port('27590')}",
            "PATH": readers_path(self.page, self.home / ".local/bin"),
            "COLUMNS": "100",
            "NO_COLOR": "1",
            "PYTHONUNBUFFERED": "1",
        }

    def _with_ports(self, text: str) -> str:
        return _PORT.sub(lambda match: self._port(match[0]), text).replace("[::]", "127.0.0.1")

    def _as_on_page(self, printed: str) -> str:
        written = {actual: port for port, actual in self.ports.items()}
        printed = printed.replace(str(self.home), "/home/you")
        return re.sub(r"\b\d{5}\b", lambda number: written.get(number[0], number[0]), printed)

    def _port(self, written: str) -> str:
        if written not in self.ports:
            self.ports[written] = str(free_udp_port() if written == _KNX_PORT else free_port())
        return self.ports[written]


def readers_path(page: Path, folder_of_kv: Path) -> str:
    """Return the PATH of a page's reader. An installation adds only kv; the internals assume a checkout's Python."""
    environment = Path(sys.executable).parent
    folders = [folder for folder in os.get_exec_path() if Path(folder).resolve() != environment.resolve()]
    if page.parent.name == "internals":
        folders.insert(0, str(environment))
    return os.pathsep.join([str(folder_of_kv), *folders])


def free_udp_port() -> int:
    """Not from `free_port`, which reserves a TCP port by holding the UDP port of the same number."""
    with socket.socket(type=socket.SOCK_DGRAM) as probe:
        probe.bind(("127.0.0.1", 0))
        return probe.getsockname()[1]
