"""What ``kv`` hands to the commands of other packages: it is what these expect, and prints for people and machines."""

from __future__ import annotations

import json

import asyncclick as click
import pytest

from kvagents.framework.cli import console as expected
from kvnode.cli.console import Console
from kvnode.core.path import Path


@pytest.mark.parametrize("call", ["answer", "record"])
def test_results_for_people_and_machines(capsys: pytest.CaptureFixture[str], call: str) -> None:
    console = Console()
    getattr(console, call)({"path": Path.parse("a.b")}, "said by a device: \x1b[31m")
    assert capsys.readouterr().out == "said by a device: \\x1b[31m\n"
    console.format = "jsonl"
    getattr(console, call)({"path": Path.parse("a.b")}, "")
    assert json.loads(capsys.readouterr().out) == {"path": {"$path": "a.b"}}
    assert console.endless == (call == "record")


def test_progress_is_for_a_terminal_only(capsys: pytest.CaptureFixture[str]) -> None:
    with Console().progress(3) as progress:
        progress.show("one of three", 1)
    assert capsys.readouterr() == ("", "")


def test_arguments() -> None:
    assert expected.DurationParam()("5min") == 300
    assert expected.ValueParam()('{"on": true}') == {"on": True}
    assert expected.ValueParam()("on") == "on"
    for wrong in (lambda: expected.DurationParam()("soon"), lambda: expected.ValueParam()("{on")):
        with pytest.raises(click.BadParameter, match=r"soon|JSON"):
            wrong()
