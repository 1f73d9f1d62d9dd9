"""The pages about the Python client match the client."""

from __future__ import annotations

import re
import runpy
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.houses import RealHouse, real_house

__all__ = ["real_house"]

DOCS = Path(__file__).parents[2] / "docs"


def test_the_reference_is_generated() -> None:
    made = runpy.run_path(str(DOCS / "make_client.py"))["text"]()
    assert (DOCS / "reference/python.md").read_text(encoding="utf-8") == made, "run `make reference`"


@pytest.mark.integration
def test_the_guides_to_python_and_to_scripts_work_in_a_house(real_house: RealHouse) -> None:
    page = (DOCS / "how-to/python.md").read_text(encoding="utf-8")
    code = "\n".join(re.findall(r"```python\n(.*?)```", page, re.DOTALL))
    commands = re.findall(r"(?m)^\$ (.*)", (DOCS / "how-to/scripts.md").read_text(encoding="utf-8"))
    variables = {name: value for name, value in real_house.env.items() if name != "KV_NODE"}
    variables |= {"PATH": f"{Path(sys.executable).parent}:{variables['PATH']}", "KV_HELPER": "0"}
    real_house.write("zone: UTC\n")
    with real_house.up():
        done = subprocess.run([sys.executable, "-c", code], env=variables, capture_output=True, text=True)
        subprocess.run(["sh", "-ec", "\n".join(commands)], cwd=real_house.root, env=variables, input=b"", check=True)
    assert done.stderr == ""
    assert done.stdout.splitlines() == re.findall(r"# prints: (.*)", code) != []
