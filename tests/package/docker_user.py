"""A user at a machine's terminal, who types only what the manual or an earlier command has printed."""

from __future__ import annotations

import os
import pty
import re
import select
import subprocess
import sys
import time
from contextlib import suppress

from tests.docs.console import unwrapped
from tests.docs.test_files import PAGES
from tests.docs.unrun import commands_of
from tests.package.docker_machines import ENVIRONMENT, Machine

PATIENCE_S = 900
OF_OTHER_HOSTS = re.compile(r"sudo kv|systemctl (?!enable --now chrony)|loginctl|journalctl|kv (node|agent) run")
GUIDES = [f"docs/agents/{kind}.md" for kind in ("akumuli", "ems", "gpio", "hass", "wago")]


def manual() -> list[str]:
    """Return the texts from which a user may type a line."""
    pages = ("how-to/containers", "how-to/try-containers", "install", "how-to/upgrade")
    return [*(line for page in pages for line in commands_of(page)), *(unwrapped(PAGES[page]) for page in GUIDES)]


class Session:
    """A command that runs on a terminal."""

    def __init__(self, user: User, script: str) -> None:
        self._user = user
        self.output = ""
        self._terminal, far_end = pty.openpty()
        command = [*user.machine.as_user, "setsid", "--ctty", "--wait", "sh", "-ec", script]
        self._process = subprocess.Popen(command, env=ENVIRONMENT, stdin=far_end, stdout=far_end, stderr=far_end)
        os.close(far_end)

    def _read(self) -> bool:
        assert select.select([self._terminal], [], [], PATIENCE_S)[0], f"no more output after:\n{self.output}"
        text = ""
        with suppress(OSError):  # the terminal is closed
            text = os.read(self._terminal, 65536).decode(errors="replace")
        self.output += text.replace("\r", "")
        return bool(text)

    def expect(self, pattern: str) -> str:
        """Wait for some output, and return its first group."""
        while not (match := re.search(pattern, self.output)):
            assert self._read(), f"no {pattern} in:\n{self.output}"
        self._user.printed.append(self.output)
        return match[1]

    def answer(self, line: str) -> None:
        os.write(self._terminal, f"{line}\n".encode())

    def finish(self, *, may_fail: bool = False) -> str:
        while self._read():
            pass
        os.close(self._terminal)
        sys.stdout.write(self.output[-1500:])
        assert self._process.wait() == 0 or may_fail, self.output
        assert not OF_OTHER_HOSTS.search(self.output), self.output
        self._user.printed.append(self.output)
        return self.output


class User:
    """`printed` has the output of earlier commands, on any machine."""

    def __init__(self, machine: Machine, printed: list[str]) -> None:
        self.machine = machine
        self.printed = printed
        self.project = machine.clone / "compose/host"
        self.shell_state = ["cd ~/kvnode"]
        self._manual = manual()

    def start(self, line: str, own: dict[str, str] | None = None) -> Session:
        """Type a line, with the user's `own` names and addresses in place of those of the example."""
        assert any(line in text for text in (*self._manual, *self.printed)), f"nothing has printed {line}"
        for example, actual in (own or {}).items():
            line = line.replace(example, actual)
        sys.stdout.write(f"{time.strftime('%X')} {self.machine.name}$ {line}\n")
        script = "\n".join([*self.shell_state, line])
        if line.startswith(("cd ", "alias ")):
            self.shell_state.append(line)
        return Session(self, script)

    def type(self, line: str, own: dict[str, str] | None = None, *, may_fail: bool = False) -> str:
        return self.start(line, own).finish(may_fail=may_fail)

    def until(self, pattern: str, line: str, own: dict[str, str] | None = None) -> str:
        """Repeat a line until its output matches."""
        deadline = time.monotonic() + PATIENCE_S / 3
        while not re.search(pattern, output := self.type(line, own, may_fail=True), re.MULTILINE):
            assert time.monotonic() < deadline, f"no {pattern} in:\n{output}"
        return output

    def edit_settings(self, pattern: str, replacement: str) -> None:
        file = self.project / ".env"
        file.write_text(re.sub(pattern, replacement, file.read_text(), flags=re.MULTILINE))

    def install(self, line: str, own: dict[str, str] | None = None) -> str:
        """Type a command that must leave no step with Docker to the user."""
        return left_nothing(self.type(line, own))

    def found(self, line: str) -> str:
        """Type the command that starts a cluster, and confirm its recovery code."""
        founding = self.start(line)
        founding.answer(founding.expect(r"-(\w+)\s+type its last group"))
        return left_nothing(founding.finish())

    def follow(self, output: str) -> None:
        """Start the containers as a command has said."""
        (command,) = set(re.findall(r"docker compose up[ a-z-]*[a-z]", output))
        self.type(command)

    def containers(self) -> dict[str, str]:
        """Return the id of each service's container. All must be healthy."""
        columns = """'{{.Label "com.docker.compose.service"}} {{.ID}} {{.Status}}'"""
        rows = self.machine.sh(f"docker ps --all --filter name=kvhost --format {columns}").splitlines()
        assert all(row.endswith("(healthy)") for row in rows), rows
        return dict(row.split()[:2] for row in rows)


def left_nothing(output: str) -> str:
    assert not re.search(r"next: .*(docker|Docker|\.env|override)", output), output
    return output
