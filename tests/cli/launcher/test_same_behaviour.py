"""A command does the same with and without a helper."""

import os
import subprocess
import sys

import pytest

from bench.credentials import provision
from kvnode.security.identity import Identity
from kvnode.testing.processes import NodeProcess, environment
from tests.support.nodes import ask

pytestmark = pytest.mark.integration
TAB = "_KV_COMPLETE=bash_complete COMP_BREAKS=' ' COMP_WORDS="


def proofs(*scripts):
    return [pytest.param(script, marks=pytest.mark.proof) for script in scripts]


def both_ways(user, script):
    """Check that the output and the exit code do not depend on the helper. Return the commands that it did not run."""
    with_helper = user.sh(f"{script}; echo $?")
    cold_runs = user.cold_runs()
    assert with_helper == user.sh(f"{script}; echo $?", KV_HELPER="0")
    assert user.cold_runs()
    assert "Traceback" not in with_helper
    return cold_runs


@pytest.mark.parametrize(
    "script",
    [
        "kv get t.missing",
        "kv set t.y --string --file <(echo hello) >/dev/null; kv get t.y",
        "kv get t.x >/dev/full",
        "kv watch t.x --format jsonl | head -1 | wc -l",
        "cd tmp; rm -f out; kv get t.text --file out; cat out",
        f"{TAB}'kv get t.te' kv",
        *proofs(
            "kv set",
            "kv get t.x --format yaml; kv list t.x --template '{value}'",
            "kv --format=json --timeout 3 get t.text",
            "kv get t.x | kv set t.y - >/dev/null; kv get t.y",
            "kv set t.y -- -word >/dev/null; kv get t.y",
            "kv get t.x >out; kv get t.x >>out; cat out",
            "(kv get t.x; kv get t.missing; kv get t.text) >out 2>&1; cat out",
            "kv get t.text --file /dev/stdout",
            "kv get t.text --file /dev/fd/700 700>out; cat out",
            "kv get $'t.\\xff'",
            "KV_NODE=unix:$HOME/missing kv get t.x; kv get t.x",
            "printf 'a\\nb\\n' | while read line; do kv get t.x; echo $line; done",
            "(flock 200; kv get t.x) 200>lock; flock -n lock true",
            "mkdir -p gone; cd gone; rmdir ../gone; kv get t.x",
            "kv set t.y $(head -c 100000 /dev/zero | tr '\\0' x) >/dev/null; kv get t.y | wc -c",
            "COLUMNS=50 kv get --help",
            "timeout 5 kv watch t.x | wc -l",
            f"{TAB}'kv s' kv",
        ),
    ],
)
def test_a_worker_does_what_the_launcher_would(user, script):
    assert both_ways(user, script) == []


@pytest.mark.parametrize(
    "script",
    [
        "kv watch t.x --snapshot -- printenv KV_VALUE",
        *proofs(
            "kv get t.x >&-",
            "kv get t.x <&- 2>&-",
            "kv get t.text --file=/dev/tty",
            'for n in $(seq 10 300); do eval "exec $n</dev/null"; done; kv get t.x',
            "setpriv --no-new-privs kv get t.x",
            "python -m kvnode get t.x",
            "kv tree t.x | cut -d '(' -f 1",  # without the value's age
        ),
    ],
)
def test_the_launcher_runs_what_a_worker_cannot(user, script):
    assert len(both_ways(user, script)) == 1


@pytest.mark.proof
@pytest.mark.parametrize(
    ("setting", "script"),
    [
        ("umask 077;", "rm -f out; kv get t.text --file out; stat -c %a out"),
        ("ulimit -n 30;", "kv get t.x"),
        ("export LANG=C;", "kv get t.text"),
        ("export LC_ALL=C;", "kv get t.text; kv get $'t.\\xff'"),
        ("export PYTHONIOENCODING=latin-1;", "kv get t.text"),
        ("export PYTHONUNBUFFERED=1;", "kv get t.x t.missing t.text 2>&1"),
        ("export TZ=Asia/Tokyo;", "kv watch t.x --snapshot"),
    ],
)
def test_other_settings_get_another_helper(newcomer, setting, script):
    newcomer.warm()
    assert both_ways(newcomer, f"{setting} {script}")
    newcomer.warm(setting)
    assert both_ways(newcomer, f"{setting} {script}") == []


def test_a_key_serves_only_its_own_command(user, tmp_path):
    identities = provision(tmp_path / "keys", ["a"], [[["home.#"], [], "read"], [["home.#"], [], "write"]])
    Identity.create(tmp_path / "kvnode/me", identities["user"].key, identities["user"].trust)
    scratch = tmp_path / "scratch"
    scratch.mkdir()
    os.utime(scratch, (0, 0))
    with NodeProcess("a", tmp_path, socket=tmp_path / "a.sock") as secured:
        ask(secured, lambda kv: kv.trust.secure(identities["a"].key, identities["a"].trust))
        with_key = {"KV_NODE": secured.listen, "XDG_CONFIG_HOME": str(tmp_path), "TMPDIR": str(scratch)}
        assert user.sh("kv set home.x 5 >/dev/null; kv get home.x", **with_key) == "5\n"
        assert scratch.stat().st_mtime > 0, "the key has passed through another folder than TMPDIR"
        assert both_ways(user, f"kv get home.x --node {secured.listen}") == []
        assert not user.sh(f"kv get home.x --node {secured.listen}").startswith("5")


RECORD_PRELOAD = """
import os, sys
read = os._Environ.__getitem__
os._Environ.__getitem__ = lambda self, name: print(os.fsdecode(name)) or read(self, name)
sys.addaudithook(lambda event, details: event == "open" and "home-of-caller" in str(details[0]) and print(details[0]))
from kvnode.cli.launcher import helper
helper.preload()
assert len(os.listdir("/proc/self/task")) == 1, "a fork would lack the thread"
assert len(os.listdir("/proc/self/fd")) == 4, "all workers would share the file"
"""


def test_the_helper_learns_nothing_about_a_caller(tmp_path):
    variables = environment({"HOME": str(tmp_path / "home-of-caller")})
    looked_at = subprocess.check_output([sys.executable, "-c", RECORD_PRELOAD], env=variables, text=True).split()
    assert {name for name in looked_at if not name.startswith(("PYTHON", "_PYTHON"))} <= {"TMPDIR", "TEMP", "TMP"}


def test_a_worker_imports_nothing_and_the_launcher_little(newcomer):
    newcomer.warm(PYTHONPROFILEIMPORTTIME="1")
    script = f"kv set t.y 1; kv get t.y; kv list t; kv watch t --snapshot; kv delete t.y; {TAB}'kv get t.' kv"
    output = newcomer.sh(script, PYTHONPROFILEIMPORTTIME="1")
    start_up = newcomer.sh("python -c 'import re'", PYTHONPROFILEIMPORTTIME="1")  # some console scripts import re

    def imported(text):
        return {line.split()[-1] for line in text.splitlines() if line.startswith("import time:")}

    modules = imported(output) - imported(start_up)
    assert {name for name in modules if not name.startswith("kvnode.cli.launcher")} <= {
        *("__future__", "_socket", "kvnode", "kvnode.__main__", "kvnode.cli")
    }
    assert "kvnode.cli.launcher.delegation" in modules
