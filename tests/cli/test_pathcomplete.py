"""Completing paths: against a real node, and in silence where there is none."""

from __future__ import annotations

import logging
import os
import pty
import re
import select
import shlex
import subprocess
import sys
import termios
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from kvnode.cli.arguments import pathcomplete
from kvnode.cli.arguments.pathcomplete import split
from kvnode.cli.arguments.shells import quoted, typed
from kvnode.client import Put
from kvnode.core.path import ROOT
from kvnode.core.path import Path as KvPath
from kvnode.testing.processes import NodeProcess, environment, free_port
from tests.cli.conftest import Result
from tests.support.nodes import ask, wait_for

pytestmark = pytest.mark.integration


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[NodeProcess]:
    with NodeProcess("n", tmp_path_factory.mktemp("complete")) as running:
        paths = ("home.attic.temp", "home.attic", "home.cellar.temp", "ho:.me", "knx.:1.:2")
        ask(running, lambda kv: kv.batch([Put(path, 1) for path in paths]))
        yield running


def question(address: str, *words: str) -> dict[str, str]:
    """What the shell's script puts into the environment."""
    line = shlex.join(["kv", *words]) if words[-1] else shlex.join(["kv", *words[:-1]])
    return {
        "_KV_COMPLETE": "bash_complete",
        "KV_NODE": address,
        "COMP_CWORD": str(len(words)),
        "COMP_WORDS": line,
    }


def offered(out: str) -> list[str]:
    return [line.partition(",")[2] for line in out.splitlines() if line]


def complete(address: str, *words: str) -> list[str]:
    """As a shell asks: in a process of its own."""
    command = [sys.executable, "-m", "kvnode"]
    env = environment(question(address, *words))
    done = subprocess.run(command, env=env, capture_output=True, text=True, timeout=60, check=True)
    assert done.stderr == ""
    return offered(done.stdout)


@pytest.mark.parametrize(
    ("typed", "wanted"),
    [
        ("", ["ho:.me", "home.", "knx."]),
        ("ho", ["ho:.me", "home."]),
        ("home.", ["home.attic", "home.attic.", "home.cellar."]),
        ("home.a", ["home.attic", "home.attic."]),
        ("home.attic.", ["home.attic.temp"]),
        ("knx.", ["knx.:1."]),
        ("knx.:1.", ["knx.:1.:2"]),
        ("@", ["@."]),
        ("@.n", ["@.nodes."]),
        ("none.", []),
        ("home..", []),
    ],
)
def test_paths_complete(
    node: NodeProcess,
    kv_here: Callable[..., Result],
    monkeypatch: pytest.MonkeyPatch,
    typed: str,
    wanted: list[str],
) -> None:
    for name, value in question(node.address, "get", typed).items():
        monkeypatch.setenv(name, value)
    done = kv_here()
    assert (offered(done.out), done.err) == (wanted, "")


def test_others_may_log_while_a_path_is_completed(monkeypatch: pytest.MonkeyPatch) -> None:
    seen: list[bool] = []

    async def children(address: str, path: KvPath) -> list[str]:
        seen.append(logging.getLogger("kvnode.node").isEnabledFor(logging.CRITICAL))
        return []

    monkeypatch.setattr(pathcomplete, "_children", children)
    pathcomplete.complete_path("home", f"127.0.0.1:{free_port()}")
    assert seen == [True]


def test_what_is_logged_meanwhile_is_not_shown() -> None:
    program = """
import logging
from kvnode.cli.arguments import pathcomplete

async def children(address, path):
    logging.getLogger("kvnode.client").error("loud")
    raise ValueError

pathcomplete._children = children
print(pathcomplete.complete_path("home", "127.0.0.1:1"))
"""
    done = subprocess.run([sys.executable, "-c", program], env=environment(), capture_output=True, text=True)
    assert (done.stdout, done.stderr) == ("[]\n", "")


def test_the_node_of_the_command_line_is_asked(node: NodeProcess) -> None:
    nobody = f"127.0.0.1:{free_port()}"
    assert complete(nobody, "get", "--node", node.address, "knx.") == ["knx.:1."]
    assert complete(nobody, "get", "knx.") == []
    assert complete(f"unix:{os.devnull}", "get", "knx.") == []


@pytest.mark.parametrize(
    ("shell", "lines"),
    [
        ("bash", ["plain,home.attic", "plain,home.attic."]),
        ("zsh", ["plain", "home.attic", "_", "plain", "home.attic.", "_"]),
        ("fish", ["plain,home.attic", "plain,home.attic."]),
    ],
)
def test_each_shell_is_answered_in_its_own_form(
    node: NodeProcess, kv_here: Callable[..., Result], monkeypatch: pytest.MonkeyPatch, shell: str, lines: list[str]
) -> None:
    for name, value in question(node.address, "get", "home.a").items():
        monkeypatch.setenv(name, value)
    monkeypatch.setenv("_KV_COMPLETE", f"{shell}_complete")
    if shell == "fish":
        monkeypatch.setenv("COMP_CWORD", "home.a")
    assert kv_here().out.splitlines() == lines


def typed_into_bash(node: NodeProcess, *keys: str) -> list[str]:
    """What stands on the line of an interactive bash after each of these."""
    bin_folder = os.path.dirname(sys.executable)
    env = environment(
        {"KV_NODE": node.address, "PATH": f"{bin_folder}{os.pathsep}{os.environ['PATH']}", "TERM": "dumb"}
    )
    master, slave = pty.openpty()
    bash = ["bash", "--norc", "--noprofile", "-i"]
    process = subprocess.Popen(bash, stdin=slave, stdout=slave, stderr=slave, env=env, start_new_session=True)
    os.close(slave)

    def answer(line: str, end: str) -> str:
        os.write(master, line.encode())
        shown = ""
        while end not in shown:
            assert select.select([master], [], [], 60)[0], shown
            shown += os.read(master, 65536).decode()
        return shown.partition(end)[0]

    try:
        quiet = "PS1=; bind 'set enable-bracketed-paste off'; bind 'set bell-style none'"
        answer(f"{quiet}; source <(kv completion bash); echo REA''DY\n", "READY\r\n")
        # Until it reads the next line, what is typed is echoed by the terminal as it is.
        wait_for(lambda: not termios.tcgetattr(master)[3] & termios.ICANON, "bash to read single keys")
        # Clear the line, type, and put an end after what bash made of it.
        return [answer(f"\x15{key}\t#", "#").rpartition("\r")[2] for key in keys]
    finally:
        process.kill()
        process.wait()
        os.close(master)


def test_bash_completes_paths_with_colons_and_sets_no_blank_where_they_lead_on(node: NodeProcess) -> None:
    keys = ("kv get kn", "kv get knx.:1.", "kv watch --lat")
    assert typed_into_bash(node, *keys) == ["kv get knx.", "kv get knx.:1.:2 ", "kv watch --latest "]


SPECIAL = str(KvPath(("special", "x$HOME$(exit)`exit`;&|<>()'\"\\!*?[a]{b}~#,=%é")))
ANSWERS = f"""\
#!{sys.executable}
from kvnode.cli import main
from kvnode.cli.arguments import pathcomplete
from kvnode.service import local_node

local_node.SERVICE_DIR = "/nonexistent"
pathcomplete._ask = lambda address, path: [{SPECIAL!r}, "special.Other"]
main.run()
"""


@pytest.fixture
def shells(tmp_path: Path) -> dict[str, str]:
    """The environment of a shell where other people's names are, without a node that could be slow."""
    (tmp_path / "kv").write_text(ANSWERS, encoding="utf-8")
    (tmp_path / "kv").chmod(0o755)
    path = f"{tmp_path}{os.pathsep}{os.environ['PATH']}"
    return environment({"PATH": path, "TERM": "dumb", "HOME": str(tmp_path), "LC_ALL": "C.UTF-8"})


@pytest.mark.parametrize(
    ("shell", "setup"),
    [
        (["bash", "--norc", "--noprofile", "-i"], "source <(kv completion bash)"),
        pytest.param(
            ["zsh", "-f", "-i"],
            "autoload -U compinit; compinit -u -D; source <(kv completion zsh)",
            marks=pytest.mark.needs("zsh"),
        ),
    ],
)
@pytest.mark.parametrize("quote", ["", "'", '"'])
def test_a_name_stays_one_word_and_runs_nothing(
    shells: dict[str, str], shell: list[str], setup: str, quote: str
) -> None:
    """Complete it, and have a function in the place of kv say what it was given."""
    master, slave = pty.openpty()
    process = subprocess.Popen(shell, stdin=slave, stdout=slave, stderr=slave, env=shells, start_new_session=True)
    os.close(slave)

    def answer(line: str) -> str:
        os.write(master, line.encode())
        shown = b""
        while not (found := re.search(rb"GIVEN<(.*?)>GIVEN", shown)):
            assert select.select([master], [], [], 60)[0], shown
            shown += os.read(master, 65536)
        return found[1].decode()

    try:
        function = "kv() { printf 'GIV''EN<%s>GIV''EN\\n' \"${@: -1}\"; }"
        assert answer(f"{setup}; {function}; kv ready\n") == "ready"
        wait_for(lambda: not termios.tcgetattr(master)[3] & termios.ICANON, "the shell to read single keys")
        given = answer(f"kv get {quote}special.x\t\n")
    finally:
        process.kill()
        process.wait()
        os.close(master)
    assert given == SPECIAL


@pytest.mark.needs("fish")
def test_fish_is_given_whole_names(shells: dict[str, str]) -> None:
    """It quotes what it inserts."""
    program = "kv completion fish | source; complete -C 'kv get special.'; complete -C 'kv get \\'special.x'"
    fish = ["fish", "--no-config", "-c", program]
    done = subprocess.run(fish, env=shells, capture_output=True, text=True, timeout=60, check=True)
    assert sorted(done.stdout.splitlines()) == ["special.Other", SPECIAL, SPECIAL]


TEXTS = st.lists(st.text(st.characters(exclude_categories=["Cs", "Cc"]), min_size=1, max_size=8), min_size=1)


@settings(max_examples=15)
@example(["$HOME", "`exit`", "a!b", "a'b\"c\\\\", "~", "#x", "*"], '"')
@example(["$HOME", "`exit`", "a!b", "~root", "#x", "/*"], "")
@given(TEXTS, st.sampled_from(["", "'", '"']))
def test_bash_reads_back_what_is_quoted(texts: list[str], quote: str) -> None:
    words = " ".join(f"{quote}{quoted(text, quote)}{quote}" for text in texts)
    done = subprocess.run(["bash", "-c", f"printf '%s\\n' {words}"], capture_output=True, env={"LC_ALL": "C.UTF-8"})
    assert (done.stdout.decode().split("\n")[:-1], done.stderr) == (texts, b"")


@pytest.mark.parametrize(
    ("line", "found"),
    [
        ("kv get ", (7, 7, "")),
        ("kv get a:b", (7, 9, "")),
        (r"kv get a\:b", (7, 7, "")),
        ("kv get 'a:b", (7, 8, "'")),
        ("kv set 'a b' c\"d:", (13, 15, '"')),
        ("kv get 'a'b", (7, 8, "")),
    ],
)
def test_the_word_at_the_cursor(line: str, found: tuple[int, int, str]) -> None:
    assert typed(line, ":=") == found


def test_elements_are_split_where_no_dot_is_escaped() -> None:
    assert split("a.b:.c") == (KvPath(("a",)), "b:.c")
    assert split("a::.b") == (KvPath(("a:",)), "b")
    assert split("a:.b") == (ROOT, "a:.b")
    assert split("") == (ROOT, "")
