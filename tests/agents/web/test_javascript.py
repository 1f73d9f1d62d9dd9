"""The pages' JavaScript without a browser: its types, its imports, and the unit tests in `js`."""

import json
import os
import posixpath
import re
import subprocess
from pathlib import Path

import pytest

from kvagents.web.assets import STATIC, Assets, installed_pages
from kvnode.model.kinds import catalogue

CONFIG = STATIC.parent / "jsconfig.json"
UNIT_TESTS = Path(__file__).parent / "js"
IMPORT = re.compile(r'^(?:import|export) (?:[^;]*? from )?"(\.[^"]+)";', re.MULTILINE)


@pytest.mark.slow
@pytest.mark.needs("node", "tsc", "npm:typescript")
def test_the_modules_pass_the_type_check():
    """An excluded file is checked all the same if another imports it, so its findings are left out here."""
    done = subprocess.run(["tsc", "-p", CONFIG.name], capture_output=True, text=True, cwd=CONFIG.parent)
    older = tuple(re.findall(r'^    "(\.\./.*\.js)",$', CONFIG.read_text(), re.MULTILINE))
    findings = [line for line in done.stdout.splitlines() if not line.startswith((" ", *older))]
    assert (findings, done.stderr) == ([], "")


def imports_in_cycles(sources):
    imports = {
        name: {posixpath.normpath(posixpath.join(posixpath.dirname(name), one)) for one in IMPORT.findall(source)}
        for name, source in sources.items()
    }

    def reached_from(start):
        found = [start]
        for name in found:  # grows meanwhile
            found += imports[name] - set(found)
        return found

    return {(name, other) for name in imports for other in imports[name] if name in reached_from(other)}


def test_the_check_finds_a_cycle_across_folders():
    sources = {
        "a.js": 'import {\n  b,\n} from "./pages/b.js";\nimport "./c.js";',
        "pages/b.js": 'export * from "../a.js";',
        "c.js": "",
    }
    assert imports_in_cycles(sources) == {("a.js", "pages/b.js"), ("pages/b.js", "a.js")}


def test_no_import_is_part_of_a_cycle():
    served = Assets(installed_pages()).files
    sources = {name: asset.data.decode() for name, asset in served.items() if name.endswith(".js")}
    assert imports_in_cycles(sources) == set()


@pytest.mark.needs("node")
@pytest.mark.parametrize("file", sorted(UNIT_TESTS.glob("*.test.mjs")), ids=lambda file: file.name.split(".")[0])
def test_the_pure_functions(file):
    done = subprocess.run(
        ["node", "--import", UNIT_TESTS / "setup.mjs", "--test", "--test-force-exit", "--test-reporter", "tap", file],
        capture_output=True,
        text=True,
        env=os.environ | {"CATALOGUE": json.dumps(catalogue())},
    )
    assert done.returncode == 0, done.stdout + done.stderr
    assert re.search(r"^# pass [1-9]", done.stdout, re.MULTILINE)
