"""``kv`` where Python lacks the parts for Unix."""

import signal
import subprocess
import sys

import pytest

from kvnode.cli.errors import explain
from kvnode.testing.processes import environment

LACKS = [
    ModuleNotFoundError("No module named 'grp'", name="grp"),
    AttributeError("no attribute 'SIGHUP'", name="SIGHUP", obj=signal),
    NotImplementedError(),
]


def message_on(platform, error):
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(sys, "platform", platform)
        return explain(error)[1]


@pytest.mark.parametrize("error", LACKS)
def test_a_missing_part_of_python_means_that_linux_is_needed(error):
    assert "internal error" in message_on("linux", error)
    assert "needs Linux" in message_on("win32", error)


@pytest.mark.parametrize("error", [AttributeError(name="x", obj=1), ModuleNotFoundError(name="kvnode.gone")])
def test_a_bug_is_not_blamed_on_the_system(error):
    assert message_on("linux", error) == message_on("win32", error)


@pytest.mark.slow
@pytest.mark.parametrize(("missing", "module"), [("grp", "runtime.host_needs"), ("jinja2", "trial.ending")])
def test_doctor_and_apply_load_without_what_only_a_host_needs(missing, module):
    code = f"import sys; sys.modules[{missing!r}] = None; import kvhouse.{module}"
    subprocess.run([sys.executable, "-c", code], env=environment(), check=True)
