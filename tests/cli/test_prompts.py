"""Commands that ask for a code or a password, on a real terminal."""

from __future__ import annotations

import signal
import sys
from contextlib import ExitStack
from functools import partial
from pathlib import Path

import pexpect
import pytest

from kvnode.testing.processes import NodeProcess
from tests.support.nodes import wait_for

pytestmark = pytest.mark.integration


@pytest.fixture
def terminal(tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    with NodeProcess("attic", tmp_path, socket=tmp_path / "attic.sock") as node, ExitStack() as stack:

        def start(line: str) -> pexpect.spawn:
            words = ["-m", "kvnode", *line.split(), "--node", node.address]
            heed = partial(signal.signal, signal.SIGINT, signal.SIG_DFL)  # a background job inherits SIG_IGN
            return stack.enter_context(pexpect.spawn(sys.executable, words, encoding="utf-8", preexec_fn=heed))

        yield start


def finish(command: pexpect.spawn) -> tuple[int, str]:
    output = command.read()
    command.wait()
    return command.exitstatus if command.signalstatus is None else 128 + command.signalstatus, output


def test_the_recovery_code_is_confirmed_and_never_echoed(terminal) -> None:
    secure = terminal("cluster secure")
    secure.expect(r"    (\S+-(\w+))\s+type its last group:")
    code, last = secure.match.groups()
    secure.sendline("wrong")
    secure.expect("does not match.*last group:")
    secure.sendline(last.lower())
    assert finish(secure)[0] == 0

    check = terminal("cluster recover --check")
    check.expect("recovery code: ")
    check.sendline(code)
    assert finish(check) == (0, "\r\nthe code belongs to this cluster\r\n")


@pytest.mark.parametrize("key", ["c", "d"])
def test_a_prompt_can_be_abandoned(terminal, key: str) -> None:
    def abandon(line: str, prompt: str) -> None:
        command = terminal(line)
        command.expect(prompt)
        stat = Path(f"/proc/{command.pid}/stat")  # Python misses a signal that comes just before it begins to read
        wait_for(lambda: stat.read_text().rpartition(") ")[2].startswith("S"), "the read")
        command.sendcontrol(key)
        status, output = finish(command)
        assert status == 130, output
        assert command.getecho()

    assert finish(terminal("set home.lamp 1"))[0] == 0
    abandon("delete --recursive home", "y/N]: ")
    abandon("cluster secure", "last group: ")
    assert finish(terminal("cluster secure --yes"))[0] == 0
    abandon("cluster recover --check", "recovery code: ")
