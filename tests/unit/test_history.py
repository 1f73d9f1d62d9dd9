"""Old releases are built from the history, and a copy without it leaves their tests out."""

import os
import shutil
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.support.history import ROOT, built_wheel, git
from tests.support.releases import COMMITS, VERSIONS

TESTS = """
import pytest

def test_plain(): pass

@pytest.mark.needs("git:history")
@pytest.mark.parametrize("version", ["0.1.0", "0.2.0"])
def test_old_release(version): assert False

@pytest.mark.needs("git:checkout")
def test_tracked_files(): pass
"""


def test_each_release_has_a_commit():
    assert list(COMMITS) == VERSIONS


def test_a_test_must_declare_that_it_needs_the_history():
    with pytest.raises(AssertionError, match="git:history"):
        built_wheel(COMMITS["0.1.0"])


@pytest.mark.slow
@pytest.mark.needs("git:history")
def test_simultaneous_builds_leave_one_wheel_which_is_then_reused(tmp_path):
    with ThreadPoolExecutor() as threads:
        (wheel,) = set(threads.map(built_wheel, [COMMITS["0.1.0"]] * 2, [tmp_path] * 2))
    assert wheel.name == "kvnode-0.1.0-py3-none-any.whl"
    assert list(tmp_path.iterdir()) == [wheel.parent]
    wheel.write_text("kept")
    assert built_wheel(COMMITS["0.1.0"], tmp_path).read_text() == "kept"


def left_out_by_the_gate(copy):
    (copy / "tests/support").mkdir(parents=True)
    for name in ("support/programs.py", "support/history.py"):
        shutil.copy(ROOT / "tests" / name, copy / "tests" / name)
    (copy / "test_some.py").write_text(TESTS)
    command = [sys.executable, "-m", "pytest", "--disable-plugin-autoload", "-p", "tests.support.programs", "-q"]
    output = subprocess.check_output(command, cwd=copy, env=os.environ | {"REQUIRE_COUNTERPARTS": "1"}, text=True)
    return {line.strip() for line in output.splitlines() if "::" in line}


@pytest.mark.slow
def test_a_copy_without_git_names_the_tests_that_it_leaves_out(tmp_path):
    assert left_out_by_the_gate(tmp_path) == {"test_some.py::test_old_release", "test_some.py::test_tracked_files"}


@pytest.mark.slow
@pytest.mark.needs("git:history")
def test_a_shallow_clone_has_no_history_even_if_it_has_a_release(tmp_path):
    subprocess.run(["git", "init", "--quiet"], cwd=tmp_path, check=True)
    subprocess.run(["git", "fetch", "--quiet", "--depth=1", ROOT, COMMITS["0.1.0"]], cwd=tmp_path, check=True)
    assert left_out_by_the_gate(tmp_path) == {"test_some.py::test_old_release"}


@pytest.mark.needs("git:history")
def test_only_javascript_of_release_0_6_is_exempt_from_formatting():
    old = git("ls-tree", "-r", "--name-only", COMMITS["0.6.0"]).splitlines()
    lines = (ROOT / ".prettierignore").read_text().partition("never add one.\n")[2].splitlines()
    exempt = {line.removeprefix("/") for line in lines}
    assert exempt
    assert exempt <= {name for name in old if (ROOT / name).exists()}
