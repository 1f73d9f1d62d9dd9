"""The benchmark of all features runs, counts the servers' time, and notices a wrong result."""

import re
import subprocess
import sys
from contextlib import ExitStack

import pytest

from bench.features.__main__ import GROUPS
from bench.features.trial import CALLER, Trial, check
from bench.features.untimed import UNTIMED
from bench.features.values import values_of
from tests.cli.test_main import ALL
from tests.support.programs import ROOT

BUSY_FOR_EACH_LINE = """
import sys, time
for _ in sys.stdin:
    start = time.process_time()
    while time.process_time() < start + 0.1:
        pass
    print(flush=True)
"""


def test_rows_have_distinct_names():
    names = [row.name for group in GROUPS for row in group.rows]
    assert len(set(names)) == len(names)


def test_each_command_has_a_row_or_a_reason_for_none():
    names = [re.split("[, ]+", row.name)[1:] for group in GROUPS for row in group.rows if row.name.startswith("kv ")]
    excused = [name.split() for names in UNTIMED.values() for name in names.split(";")]
    commands = [list(words) for words in ALL]
    assert [words for words in excused if words not in commands] == []
    for words in commands:
        is_group = any(len(other) > len(words) and other[: len(words)] == words for other in commands)
        is_timed = any(name[: len(words)] == words for name in names)
        is_excused = any(words[: len(name)] == name for name in excused)
        assert is_group or is_timed != is_excused, words


def test_the_seed_decides_the_inputs(tmp_path):
    first, again, other = (values_of(Trial(5, seed, tmp_path, ExitStack()), "a") for seed in (1, 1, 2))
    assert first == again != other


def test_a_wrong_result_ends_the_run():
    with pytest.raises(RuntimeError, match="expected 3, got 2"):
        check(2, 3)


def test_the_time_of_a_server_is_counted(tmp_path):
    trial = Trial(1, 1, tmp_path, ExitStack())
    command = [sys.executable, "-c", BUSY_FOR_EACH_LINE]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0) as server, trial.timed():
        server.stdin.write(b"\n")
        server.stdout.readline()
    assert trial.cost.total() - trial.cost[CALLER] >= 0.1


@pytest.mark.slow
@pytest.mark.needs("mosquitto")
def test_a_chosen_row_is_timed_beside_its_rival():
    command = [sys.executable, "-m", "bench.features", "^clear retained", "--sizes", "small", "--seed", "5"]
    output = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=True).stdout
    (line,) = (line for line in output.splitlines() if "topics" in line)
    assert output.startswith("seed 5,")
    assert "clear retained, MQTT" in line
    assert "300 topics" in line
    assert "mosquitto" in line
