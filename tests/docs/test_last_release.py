"""A program that follows the manual of the last release keeps working, as docs/reference/compatibility.md promises."""

from __future__ import annotations

import ast
import inspect
import pkgutil
import re
import runpy
import subprocess
import sys
import tempfile
import tomllib
from collections.abc import Iterator
from pathlib import Path

import pytest

from kvnode.testing.processes import environment
from tests.docs import interfaces
from tests.docs.console import MISMATCH, Session, steps_of
from tests.support.history import git
from tests.support.releases import COMMITS, LAST_RELEASE, environment_of, unpacked
from tests.unit.client.test_sync import served

pytestmark = [pytest.mark.integration, pytest.mark.needs("git:history")]

PYTHON_BLOCK = re.compile(r"^```python\n(.*?)^```", re.DOTALL | re.MULTILINE)
DOTTED_NAME = re.compile(r"`(kv(?:node|agents|house)(?:\.\w+)+)`")
PLUG_IN_LISTS = ("agents/kvagents/framework/__init__.py", "kvnode/model/__init__.py")
"""The manual refers to the lists of names in these docstrings."""
CHANGED_OUTPUT_WAIT_S = 20.0
"""How long an example waits for the output that the page shows, before it goes on without."""


@pytest.fixture(scope="module")
def release(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The manual of the last release, without the pages on how kvnode itself is built and tested."""
    folder = tmp_path_factory.mktemp("manual")
    files = (
        "README.md",
        "docs",
        ":!docs/internals",
        ":!docs/explanation/promises.md",
        "pyproject.toml",
        *PLUG_IN_LISTS,
    )
    git("archive", "--output", folder / "manual.tar", COMMITS[LAST_RELEASE], *files)
    subprocess.run(["tar", "--extract", "--file", "manual.tar"], cwd=folder, check=True)
    return folder


def text_of(file: Path) -> str:
    return file.read_text(encoding="utf-8")


# -- what it names exists --------------------------------------------------------------------------------------


def test_its_commands_options_exit_codes_attributes_and_routes_exist(tmp_path: Path) -> None:
    old = environment(environment_of(unpacked(LAST_RELEASE, tmp_path)))
    listed = set(subprocess.check_output([sys.executable, interfaces.__file__], env=old, text=True).splitlines())
    assert {line.split()[0] for line in listed} == {"command", "option", "exit", "attribute", "route"}
    assert listed - interfaces.interfaces() == set()


def imported_by(code: str) -> Iterator[str]:
    for module, names in re.findall(r"^ *from (kv(?:node|agents|house)\S*) import (\([^)]*\)|.*)", code, re.MULTILINE):
        yield from (f"{module}.{name}" for name in re.findall(r"\w+", names))


def listed_for_plug_ins(release: Path) -> Iterator[str]:
    framework, model = (ast.get_docstring(ast.parse(text_of(release / file))) for file in PLUG_IN_LISTS)
    for row in re.findall(r"^[a-z ]{16}``.*", framework.partition("Outputs use")[0], re.MULTILINE):
        yield from (f"kvagents.framework.{name}" for name in re.findall(r"``(\w+)``", row))
    for module, row in re.findall(r"^(\w+) +(``.*)", model.partition("===")[2], re.MULTILINE):
        yield from (f"kvnode.model.{module}.{name}" for name in re.findall(r"``(\w+)``", row))


def exists(name: str) -> bool:
    try:
        pkgutil.resolve_name(name)
    except (ImportError, AttributeError):
        return False
    return True


def test_its_python_names_exist(release: Path) -> None:
    names = set(listed_for_plug_ins(release))
    for page in release.rglob("*.md"):
        names.update(DOTTED_NAME.findall(text_of(page)))
        names.update(imported_by("".join(PYTHON_BLOCK.findall(text_of(page)))))
    for example in (release / "docs/examples").rglob("*.py"):
        names.update(imported_by(text_of(example)))
    assert {"kvagents.framework.Feed", "kvnode.model.points.Point", "kvagents.gpio.chip.Settings"} <= names
    entry_point_groups = tomllib.loads(text_of(release / "pyproject.toml"))["project"]["entry-points"].keys()
    assert [name for name in sorted(names - entry_point_groups) if not exists(name)] == []


def entries_of_the_reference(release: Path) -> Iterator[tuple[str, str]]:
    """Yield each name in the client's reference, with the text about it."""
    for section in re.split(r"^###+ ", text_of(release / "docs/reference/python.md"), flags=re.MULTILINE)[1:]:
        name, _, text = section.partition("\n")
        module = "kvnode.client" if exists(f"kvnode.client.{name}") else "kvnode.client.sync"
        yield f"{module}.{name}", text


def test_the_client_has_the_names_parameters_and_fields_of_its_reference(release: Path) -> None:
    entries = dict(entries_of_the_reference(release))
    assert "kvnode.client.Client.set" in entries
    for name, text in entries.items():
        thing = pkgutil.resolve_name(name)
        for field in re.findall(r"^\* \*\*(\w+)\*\*", text, re.MULTILINE):
            assert hasattr(thing, field) or any(field in inspect.get_annotations(cls) for cls in thing.__mro__), name
        for signature in re.findall(r"```python\n((?:async )?def .*?)\n```", text, re.DOTALL):
            documented = ast.parse(f"{signature}: ...").body[0].args
            positional = [argument.arg for argument in documented.args]
            present = [parameter for parameter in inspect.signature(thing).parameters if parameter != "self"]
            assert present[: len(positional)] == positional, name
            assert {argument.arg for argument in documented.kwonlyargs} <= set(present), name


# -- its examples run ------------------------------------------------------------------------------------------


def test_its_guide_to_the_client_prints_what_it_says(release: Path, tmp_path: Path, capsys, monkeypatch) -> None:
    code = "\n".join(PYTHON_BLOCK.findall(text_of(release / "docs/how-to/python.md")))
    with served() as address:
        monkeypatch.setenv("KV_NODE", address)
        (tmp_path / "example.py").write_text(code.replace("127.0.0.1:27590", address), encoding="utf-8")
        runpy.run_path(str(tmp_path / "example.py"))
    assert capsys.readouterr().out.splitlines() == re.findall(r"# prints: (.*)", code) != []


def test_its_tests_of_a_house_pass(release: Path, tmp_path: Path) -> None:
    programs = PYTHON_BLOCK.findall(text_of(release / "docs/how-to/test-a-house.md"))
    assert programs
    for program in programs:
        subprocess.run([sys.executable, "-c", program], cwd=tmp_path, env=environment(), check=True)


def test_its_example_agent_passes_its_own_tests(release: Path, tmp_path: Path) -> None:
    package = release / "docs/examples/kvnode-agent-dimmer"
    install = ["install", "--quiet", "--no-deps", "--no-build-isolation", "--no-index", "--target", tmp_path]
    subprocess.run([sys.executable, "-m", "uv", "pip", *install, "--python", sys.executable, package], check=True)
    settings = {"PYTHONPATH": str(tmp_path), "PYTEST_ADDOPTS": "-p anyio", "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    command = [sys.executable, "-m", "pytest", "-q", "-c", "pyproject.toml", "-p", "no:cacheprovider", "tests"]
    subprocess.run(command, cwd=package, env=environment(settings), check=True)


def first_failure(page: Path) -> str | None:
    """Type the commands of a page. They must succeed, but their output for people may have changed."""
    with tempfile.TemporaryDirectory(prefix="kv-") as home:  # a short path, since kv up keeps sockets below it
        session = Session(page, Path(home), wait_s=CHANGED_OUTPUT_WAIT_S)
        try:
            for step in steps_of(page):
                wrong = session.run(step)
                if wrong is not None and not wrong.startswith(MISMATCH):
                    return f"{page.name}:{step.line}: {step.command}\n{wrong}"
        finally:
            session.close()
    return None


@pytest.mark.timeout(400)
def test_its_store_tutorial_runs(release: Path) -> None:
    page = release / "docs/store-tutorial.md"
    assert steps_of(page)
    assert first_failure(page) is None


@pytest.mark.proof
@pytest.mark.needs("dbus-daemon")
@pytest.mark.timeout(1500)
def test_the_commands_of_all_its_pages_run(release: Path) -> None:
    pages = [page for page in sorted(release.rglob("*.md")) if steps_of(page)]
    assert release / "README.md" in pages
    assert [failure for page in pages if (failure := first_failure(page))] == []
