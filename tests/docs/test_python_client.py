"""The pages about the Python client match the client."""

from __future__ import annotations

import re
import runpy
from pathlib import Path

import pytest

from tests.unit.client.test_sync import served

DOCS = Path(__file__).parents[2] / "docs"


def test_the_reference_is_generated() -> None:
    made = runpy.run_path(str(DOCS / "make_client.py"))["text"]()
    assert (DOCS / "reference/python.md").read_text(encoding="utf-8") == made, "run `make reference`"


def test_the_examples_print_what_they_say(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    page = (DOCS / "how-to/python.md").read_text(encoding="utf-8")
    code = "\n".join(re.findall(r"```python\n(.*?)```", page, re.DOTALL))
    with served() as address:
        (tmp_path / "example.py").write_text(code.replace("127.0.0.1:27590", address), encoding="utf-8")
        runpy.run_path(str(tmp_path / "example.py"))
    assert capsys.readouterr().out.splitlines() == re.findall(r"# prints: (.*)", code) != []
