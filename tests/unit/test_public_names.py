"""The lists of names for plug-ins, in the docstrings of two packages."""

from __future__ import annotations

import re
from importlib import import_module

import pytest


@pytest.mark.parametrize("package", ["kvagents.framework", "kvnode.model"])
def test_the_list_for_plug_ins_names_what_exists(package: str) -> None:
    module = import_module(package)
    rows = [line.split() for line in module.__doc__.splitlines() if re.match(r"(\w+|.*  ) +``", line)]
    listed = [(row[0], word.strip("`,:")) for row in rows for word in row if word.rstrip(",:").endswith("``")]
    listed = [(first, name) for first, name in listed if name.isidentifier() and name != "agent"]
    assert len(listed) > 10
    for first, name in listed:
        assert hasattr(module if package == "kvagents.framework" else import_module(f"{package}.{first}"), name)
