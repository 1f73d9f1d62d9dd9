"""The runner of examples: what it takes for equal, and that it notices what is not."""

from __future__ import annotations

import sys
from pathlib import Path

import pytest

from tests.docs.console import Session, Step, steps_of
from tests.docs.output import beginning, matches
from tests.docs.record import record

PAGE = """\
Text.

```console
$ echo one
one
$ echo two \\
>   three
two three
```

1. A list:

    ```console title="terminal 2"
    $ false
    ```

```sh
$ not run
```

```console title="terminal 2"
more
^C
```
"""


def test_pages_are_read(tmp_path: Path) -> None:
    page = tmp_path / "page.md"
    page.write_text(PAGE, encoding="utf-8")
    assert steps_of(page) == [
        Step(4, "", "echo one", ("one",)),
        Step(6, "", "echo two \\\n  three", ("two three",)),
        Step(14, "terminal 2", "false", ()),
        Step(22, "terminal 2", "", ("more",)),
        Step(23, "terminal 2", "^C", ()),
    ]


@pytest.mark.parametrize(
    ("expected", "printed", "equal"),
    [
        (("a",), "a\n", True),
        (("a",), "a", True),
        (("a",), "a  \n", True),
        (("a",), "a\nb\n", False),
        (("a ... c",), "a b c\n", True),
        (("a ... c",), "a b\nc\n", False),
        (("a", "...", "c"), "a\nb\nb\nc\n", True),
        (("a", "...", "c"), "a\nc\n", True),
        (("a.c",), "abc\n", False),
        (("20:41:57  t = 21.5  (attic~ab43:2)",), "07:00:01  t = 21.5  (attic~0f:17)", True),
        (("20:41:57  t = 21.5  (attic~ab43:2)",), "20:41:57  t = 21.6  (attic~ab43:2)", False),
        (("t = 21.5  (attic~ab43:2)",), "t = 21.5  (cellar~ab43:2)", False),
        (("AGE  NODE", "now  attic"), "AGE      NODE\n5 s ago  attic", True),
        (("t  50  now",), "t  51  now", False),
        (("t  50  now",), "t  50  never", False),
        (("at 21:42:20 CET, for 59 s",), "at 01:02:03 CEST, for 1 min 2 s", True),
        (("2026-12-31T21:42:20.677+01:00",), "2027-06-01T01:02:03Z", True),
        (('linger = "5 min"',), 'linger = "6 min"', False),
        (('wake = "06:30"',), 'wake = "07:30"', False),
        (("02:00:00:00:00:09",), "02:00:00:00:00:10", False),
        (("28.67452301EF00",), "28.67452301EF01", False),
        (("auto-76904c5396b338af 127.0.0.1:33628",), "auto-0123456789abcdef 127.0.0.1:40000", True),
        (("127.0.0.1:27590",), "127.0.0.1:27591", False),
        (("from 1.1.1",), "from 1.1.2", False),
        (("a" * 78, "    bb"), "a" * 78 + " bb", True),
        (("a", "    bb"), "a bb", False),
        (("ready",), '{"time": "1", "level": "info", "logger": "kvnode"}\nready', True),
    ],
)
def test_what_is_equal(expected: tuple[str, ...], printed: str, equal: bool) -> None:
    assert matches(expected, printed) is equal
    if equal:
        assert beginning(expected, printed.rstrip() + "\nmore\n")


@pytest.fixture
def session(tmp_path: Path) -> Session:
    return Session(tmp_path / "page.md", tmp_path)


def test_commands_are_run_and_compared(session: Session) -> None:
    assert session.run(Step(1, "", "echo 127.0.0.1:27590", ("127.0.0.1:27590",))) is None
    assert session.ports["27590"] != "27590"
    assert "printed:\nb\n" in (session.run(Step(1, "", "echo b", ("a",))) or "")
    assert "exit code 3" in (session.run(Step(1, "", "exit 3", ())) or "")
    assert session.run(Step(1, "", "echo kv: no; exit 3", ("kv: ...",))) is None
    assert session.run(Step(1, "", "^C", ())) == "no program runs in this terminal"
    assert session.run(Step(1, "", "", ("a",))) == "no program runs in this terminal"


@pytest.mark.parametrize(("printed", "is_equal"), [("-3 50", True), ("null 50", False), ("21.5 51", False)])
def test_only_the_declared_reading_of_the_next_block_may_vary(session: Session, printed: str, is_equal: bool) -> None:
    session.page.write_text("<!-- varies: 21.5 -->\n" + f"```console\n$ echo {printed}\n21.5 50\n```\n" * 2)
    assert [session.run(step) is None for step in steps_of(session.page)] == [is_equal, False]


def test_recording_replaces_only_the_output_that_differs(session: Session) -> None:
    page = "```console\n$ echo \\\n  $HOME '27590\n  b'\n{}\n$ echo 10:00\n09:00\n```\n"
    session.page.write_text(page.format("wrong"))
    record(session, steps_of(session.page))
    assert session.page.read_text() == page.format("/home/you 27590\n  b")


def test_only_kv_is_on_the_path(session: Session, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", f"{Path(sys.executable).parent}:/usr/bin:/bin")
    assert session.run(Step(1, "", "echo $PATH", ("/home/you/.local/bin:/usr/bin:/bin",))) is None


def replace_kv(session: Session, program: str) -> None:
    (session.home / ".local/bin/kv").write_text(f"#!{sys.executable}\n{program}", encoding="utf-8")


def test_a_program_holds_its_terminal(session: Session) -> None:
    program = """
import signal
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGINT])
print("one")
print("two")
signal.sigwait([signal.SIGINT])
print("end")
"""
    replace_kv(session, program)
    start = Step(1, "t", "env A=1 kv up", ("one",))
    try:
        assert session.run(start) is None
        assert session.run(start) == "the program before still runs in this terminal: end it by ^C"
        assert session.run(Step(2, "t", "", ("two",))) is None
        assert session.run(Step(3, "t", "^C", ("end",))) is None
        assert session.run(Step(3, "t", "^C", ())) == "no program runs in this terminal"
    finally:
        session.close()


def test_what_a_program_does_not_print_is_noticed(session: Session) -> None:
    session.wait_s = 0.2
    replace_kv(session, "import signal; print('one'); signal.pause()")
    try:
        assert "printed:" in (session.run(Step(1, "t", "env A=1 kv up", ("two",))) or "")
    finally:
        session.close()


def test_files_are_saved_and_jobs_run_in_the_background(session: Session) -> None:
    page = """\
```sh title="job/wait.sh"
echo '$HOME' 27590
exec sleep 600
```

```console
$ bash job/wait.sh &
$HOME 27590
$ echo free
free
$ kill %1
```
"""
    session.page.write_text(page, encoding="utf-8")
    try:
        assert [session.run(step) for step in steps_of(session.page)] == [None] * 4
        assert session.run(Step(1, "", "kill %1", ())) == "there is no job %1"
    finally:
        session.close()
