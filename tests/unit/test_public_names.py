"""The list of offered names, which tests/integration/test_wheel.py checks against the installed wheel."""

from __future__ import annotations

import re
from importlib import import_module

import pytest

import kvagents.framework
import kvnode.client
from tests.support import offered
from tests.support.releases import VERSIONS


def test_the_list_covers_every_release() -> None:
    text = offered.LIST.read_text(encoding="utf-8")
    assert [version for version in VERSIONS if f"# new in {version}\n" not in text] == []


def test_the_manual_explains_each_sort_in_the_list() -> None:
    manual = (offered.ROOT / "docs/reference/compatibility.md").read_text(encoding="utf-8")
    table = manual.partition("## What is offered")[2].partition("\n## ")[0]
    explained = {sort for row in re.findall(r"^\| (`.*?) \|", table, re.MULTILINE) for sort in re.findall(r"\w+", row)}
    assert explained == {line.split()[0] for line in offered.listed()}


@pytest.mark.slow
def test_the_check_notices_what_is_gone() -> None:
    gone = [
        "command kv dance",
        "option kv set --loudly",
        "exit USAGE 99",
        "attribute agent-knx colour",
        "route PATCH /entries/{path}",
        "entry @.nothing",
        "module kvnode.nothing",
        "program kvnode.client",
        "name kvnode.client:Nothing",
        "name kvnode.client:Client.nothing",
        "name kvnode.client:Client.set(value,path)",
    ]
    assert offered.missing([*gone, "name kvnode.client:Client.set(path,value)", "option kv set --raw"]) == gone


def test_a_new_name_is_offered_only_if_it_is_chosen(tmp_path) -> None:
    chosen = tmp_path / offered.CHOSEN
    chosen.parent.mkdir(parents=True)
    chosen.write_text("# a remark\nkvnode.client Del\n")
    (tmp_path / "README.md").write_text("from kvnode.client import Put")
    assert offered.python_names(tmp_path) == {"module kvnode.client", "name kvnode.client:Del(path,expect)"}


def test_a_parameter_that_an_offered_name_gains_is_offered_too() -> None:
    old, new = "name kvnode.client:Del(path)", "name kvnode.client:Del(path,expect)"
    assert offered.new_parameters([old]) == {new}
    assert offered.new_parameters([old, new]) == set()
    assert "name kvnode.model.with_groups:WithGroups(points,parts)" in offered.listed()


def test_all_that_the_client_exports_is_offered() -> None:
    lines = [*offered.listed(), *offered.python_names(offered.ROOT)]
    names = {line.removeprefix("name kvnode.client:").partition("(")[0] for line in lines}
    calls = {f"Client.{name}" for name in dir(kvnode.client.Client) if not name.startswith("_")}
    assert {*kvnode.client.__all__, *calls} - names == {"errors"}  # a module


def test_a_moved_module_is_the_same_under_both_names() -> None:
    assert import_module("kvagents.framework.context") is import_module("kvagents.framework.link")
    assert kvagents.framework.binding is import_module("kvagents.framework.planning.attributes")


@pytest.mark.parametrize("package", ["kvagents.framework", "kvnode.model"])
def test_the_list_for_plug_ins_names_what_exists(package: str) -> None:
    module = import_module(package)
    rows = [line.split() for line in module.__doc__.splitlines() if re.match(r"(\w+|.*  ) +``", line)]
    listed = [(row[0], word.strip("`,:")) for row in rows for word in row if word.rstrip(",:").endswith("``")]
    listed = [(first, name) for first, name in listed if name.isidentifier() and name != "agent"]
    assert len(listed) > 10
    for first, name in listed:
        assert hasattr(module if package == "kvagents.framework" else import_module(f"{package}.{first}"), name)
