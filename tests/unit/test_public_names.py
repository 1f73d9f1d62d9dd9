"""Every name that commit a67adb14 offered still works, with the parameters that it had."""

from __future__ import annotations

import inspect
from importlib import import_module
from pathlib import Path

import pytest

import kvagents.framework

NAMES = dict(
    line.split(": ")
    for line in (Path(__file__).parents[1] / "fixtures" / "names-a67adb14.txt").read_text(encoding="utf-8").splitlines()
)
"""Made by ``python -m tests.support.public_names CHECKOUT``."""


def is_offered(module: object, text: str) -> bool:
    dotted, _, parameters = text.removesuffix(")").partition("(")
    found = module
    for name in dotted.split("."):
        if not hasattr(found, name):
            return any(name in getattr(base, "__annotations__", ()) for base in getattr(found, "__mro__", ()))
        found = getattr(found, name)
    if not parameters:
        return True
    wanted = parameters.split(",")
    return [name for name in inspect.signature(found).parameters if name in wanted] == wanted


def test_all_names_are_offered() -> None:
    missing = [
        f"{module}.{name}"
        for module, names in NAMES.items()
        for name in names.split()
        if not is_offered(import_module(module), name)
    ]
    assert missing == []


def test_a_moved_module_is_the_same_under_both_names() -> None:
    assert import_module("kvagents.framework.context") is import_module("kvagents.framework.link")
    assert kvagents.framework.binding is import_module("kvagents.framework.planning.attributes")


@pytest.mark.parametrize("package", ["kvagents.framework", "kvnode.data"])
def test_the_list_for_plug_ins_names_what_exists(package: str) -> None:
    module = import_module(package)
    rows = [line.split() for line in module.__doc__.splitlines() if " ``" in line and "  " in line.strip()]
    listed = [(row[0], word.strip("`,:")) for row in rows for word in row if word.rstrip(",:").endswith("``")]
    listed = [(first, name) for first, name in listed if name.isidentifier() and name != "agent"]
    assert len(listed) > 10
    for first, name in listed:
        assert hasattr(module if package == "kvagents.framework" else import_module(f"{package}.{first}"), name)
