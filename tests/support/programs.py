"""Tests against real counterparts, which they declare: ``@pytest.mark.needs("node", "npm:ocpp-rpc")``.

A name is a program, ``npm:PACKAGE``, or ``deb:PACKAGE`` for a Debian package without programs. Where one is missing or
unusable, the test is left out, and the summary says so. With REQUIRE_COUNTERPARTS=1, as in the gate, it fails instead.

``git:history`` is a full clone, and ``git:checkout`` any clone. They cannot be installed, so even the gate leaves out
the tests that lack them. The summary names each of those.

An ordinary test sees only the counterparts that it declares: the others are taken off its PATH and NODE_PATH. A run on
a machine that has them all thus shows that the tests also pass with any part of them.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import tempfile
from collections import Counter
from collections.abc import Generator, Iterable, Iterator
from contextlib import contextmanager
from functools import cache
from pathlib import Path
from typing import Any

import pytest

from tests.support import history

ROOT = Path(__file__).parents[2]
NODE_MODULES = ROOT / "build/npm/node_modules"
PATH = os.pathsep.join([str(ROOT / "build/conda/bin"), os.environ["PATH"], str(NODE_MODULES / ".bin")])
"""All programs, with those that ``.ci/run packages`` installs from conda-forge and npm."""
NOT_FROM_DEBIAN = {"node", "nodejs", "npm", "npx", "tsc", "micropython", "docker-compose"}
PROBES = {
    "docker-compose": ["--file", str(ROOT / "docker-compose.yml"), "config", "--quiet"],  # Debian 12's is too old
    "unshare": ["--net", "true"],  # takes root, and some containers forbid it
    "node": ["-e", "process.exit(parseInt(process.versions.node) < 26 ? 1 : 0)"],
    "micropython": ["-c", "import sys; sys.exit(int(sys.implementation.version < (1, 25)))"],
}
"""Arguments with which a program succeeds only if it is usable."""
REPOSITORY = {"git:history": history.has_history, "git:checkout": history.is_checkout}


@cache
def is_available(name: str) -> bool:
    """Return True if a counterpart is installed and usable."""
    if name in REPOSITORY:
        return REPOSITORY[name]()
    source, _, package = name.partition(":")
    if source == "npm" and package:
        return (NODE_MODULES / package / "package.json").exists()
    if source == "deb" and package:
        return _dpkg_query("--show", "--showformat=${db:Status-Status}", package) == "installed"
    program = shutil.which(name, path=PATH)
    if program is None or name not in PROBES:
        return program is not None
    return subprocess.run([program, *PROBES[name]], capture_output=True, check=False).returncode == 0


def listed(file: str) -> set[str]:
    """Return the packages in all lists of that name which the gate installs."""
    files = [*ROOT.glob(f"tests/{file}"), *ROOT.glob(f"tests/agents/*/{file}")]
    return {name for found in files for name in found.read_text().split()}


def programs_of(*packages: str) -> set[str]:
    """Return the programs of those Debian packages that are installed."""
    files = map(Path, _dpkg_query("--listfiles", *packages).splitlines())
    return {file.name for file in files if file.parent.name in ("bin", "sbin")}


def _dpkg_query(*words: str) -> str:
    if shutil.which("dpkg-query") is None:
        return ""
    return subprocess.run(["dpkg-query", *words], capture_output=True, text=True, check=False).stdout


class Views:
    """Search paths that lack all counterparts but some. They are folders of links, below `folder`."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._hidden = programs_of(*listed("debian-packages.txt") - {"make"}) | NOT_FROM_DEBIAN
        sources = dict.fromkeys(Path(source).resolve() for source in PATH.split(os.pathsep))
        self._base = [self._without_counterparts(source) for source in sources if os.access(source, os.R_OK)]

    def _without_counterparts(self, source: Path) -> str:
        names = set(os.listdir(source))
        if names.isdisjoint(self._hidden):
            return str(source)
        return self._links({name: source / name for name in names - self._hidden})

    def _links(self, targets: dict[str, Any]) -> str:
        folder = Path(tempfile.mkdtemp(dir=self._folder))
        folder.chmod(0o755)
        for name, target in targets.items():
            (folder / name).parent.mkdir(exist_ok=True)
            (folder / name).symlink_to(target)
        return str(folder)

    def environment(self, needed: Iterable[str]) -> dict[str, str]:
        """Return the variables under which only the `needed` counterparts are found."""
        programs = {
            name: found for name in self._hidden.intersection(needed) if (found := shutil.which(name, path=PATH))
        }
        packages = [name.removeprefix("npm:") for name in needed if name.startswith("npm:")]
        return {
            "PATH": os.pathsep.join([*self._base, self._links(programs)] if programs else self._base),
            "NODE_PATH": self._links({name: NODE_MODULES / name for name in packages}) if packages else "",
            history.UNDECLARED: "" if "git:history" in needed else "1",
        }


@contextmanager
def _environment(variables: dict[str, str]) -> Iterator[None]:
    with pytest.MonkeyPatch.context() as patch:
        for name, value in variables.items():
            patch.setenv(name, value)
        yield


def _needs(item: pytest.Item) -> list[str]:
    return [name for mark in item.iter_markers("needs") for name in mark.args]


def _missing(item: pytest.Item) -> list[str]:
    """Return the needs for which a test is left out."""
    needs = _needs(item)
    if os.environ.get("REQUIRE_COUNTERPARTS") == "1":
        needs = [name for name in needs if name in REPOSITORY]
    return [name for name in needs if not is_available(name)]


class Counterparts:
    """The plug-in for pytest."""

    def __init__(self, config: pytest.Config) -> None:
        folder = tempfile.TemporaryDirectory(prefix="counterparts-")
        config.add_cleanup(folder.cleanup)
        os.chmod(folder.name, 0o755)
        self._views = Views(Path(folder.name))
        self._left_out: dict[str, str] = {}
        """For each test that is left out, the first thing that it lacks."""

    @pytest.hookimpl(wrapper=True)
    def pytest_collection(self) -> Generator[None, object, object]:
        with _environment(self._views.environment([])):
            return (yield)

    @pytest.hookimpl(trylast=True)
    def pytest_collection_modifyitems(self, config: pytest.Config, items: list[pytest.Item]) -> None:
        kept, left_out = [], []
        for item in items:
            if missing := _missing(item):
                self._left_out[item.nodeid] = missing[0]
                left_out.append(item)
            else:
                kept.append(item)
        if left_out:
            config.hook.pytest_deselected(items=left_out)
            items[:] = kept

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_protocol(self, item: pytest.Item) -> Generator[None, object, object]:
        everything = {"PATH": PATH, "NODE_PATH": str(NODE_MODULES)}
        with _environment(everything if item.get_closest_marker("proof") else self._views.environment(_needs(item))):
            return (yield)

    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        """A worker of xdist reports to the main process, which collects nothing itself."""
        if hasattr(session.config, "workeroutput"):
            session.config.workeroutput["left out"] = self._left_out

    @pytest.hookimpl(optionalhook=True)
    def pytest_testnodedown(self, node: Any) -> None:
        """Each worker has collected the same."""
        self._left_out |= getattr(node, "workeroutput", {}).get("left out", {})

    def pytest_terminal_summary(self, terminalreporter: pytest.TerminalReporter) -> None:
        for name, count in sorted(Counter(self._left_out.values()).items()):
            if name not in REPOSITORY:
                terminalreporter.write_line(f"left out: {count} that need {name}; see `.ci/run packages`")
                continue
            terminalreporter.write_line(f"left out: {count} that need {name}; a full clone runs them:")
            tests = {test.partition("[")[0] for test, lacks in self._left_out.items() if lacks == name}
            for test in sorted(tests):
                terminalreporter.write_line(f"  {test}")


def pytest_configure(config: pytest.Config) -> None:
    config.pluginmanager.register(Counterparts(config))
