"""Signals and job control reach a command through its launcher."""

import fcntl
import os
import signal
import struct
import subprocess
import termios
from contextlib import suppress

import pexpect
import pytest

from bench.warm import end, workers_of
from tests.support.nodes import ask, put, wait_for
from tests.support.warm_kv import KV, WAIT_S, state_of

pytestmark = pytest.mark.integration
PROMPT = "READY> "


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGKILL])
def test_a_signal_ends_the_worker_too(user, number):
    with user.watching("t.x") as watch:
        watch.send_signal(number)
        assert watch.communicate(timeout=WAIT_S) == (b"", b"")  # nobody holds the pipes
    assert watch.returncode == (0 if number == signal.SIGINT else -number)
    assert not user.cold_runs()


def test_a_deletion_that_a_signal_ends_says_how_far_it_has_got(user, node):
    put(node, "t.halfway.a", 1)
    command = [KV, "delete", "-r", "t.halfway", "--yes", "--ack", "peer:1", "--timeout", "60"]  # there is no peer
    with subprocess.Popen(command, env=user.env, stdin=subprocess.DEVNULL, stderr=subprocess.PIPE) as delete:
        wait_for(lambda: ask(node, lambda kv: kv.children("t.halfway")) == [], "the value is gone")
        delete.terminate()
        assert b"stopped while deleting 1 value, which may have succeeded" in delete.stderr.read()
    assert delete.returncode == -signal.SIGTERM
    assert not user.cold_runs()


def test_an_ignored_signal_is_ignored_by_the_worker(user, node):
    helper = user.helper()
    with user.watching("t.ignoring", prefix=("sh", "-c", "trap '' INT TERM; exec \"$@\"", "sh")) as watch:
        for pid in (watch.pid, user.worker(helper)):
            os.kill(pid, signal.SIGINT)
            os.kill(pid, signal.SIGTERM)
        put(node, "t.ignoring", 1)
        assert b"t.ignoring = 1" in watch.stdout.readline()


def test_a_killed_worker_is_reported_and_its_command_not_repeated(user):
    helper = user.helper()
    with user.watching("t.x") as watch:
        end(user.worker(helper))
        out, err = watch.communicate(timeout=WAIT_S)
    assert (watch.returncode, out, err.count(b"\n")) == (70, b"", 1)
    assert b"may or may not have been applied" in err
    assert not user.cold_runs()


@pytest.mark.parametrize("switch", ["1", "0"])
@pytest.mark.parametrize("rounds", [2, pytest.param(40, marks=pytest.mark.proof)])
def test_ctrl_c_again_and_again_ends_a_watch_in_silence(user, switch, rounds):
    for _ in range(rounds):
        with user.watching("t.x", KV_HELPER=switch) as watch:
            while watch.poll() is None:
                watch.send_signal(signal.SIGINT)
            assert (watch.returncode, watch.stderr.read()) == (0, b"")


@pytest.mark.parametrize("switch", ["1", pytest.param("0", marks=pytest.mark.proof)])
def test_a_second_ctrl_c_ends_a_watch_that_is_stuck_in_a_full_pipe(user, node, switch):
    path = f"t.stuck{switch}"
    with user.watching(path, KV_HELPER=switch) as watch:
        size = fcntl.fcntl(watch.stdout, fcntl.F_SETPIPE_SZ, 4096)

        def is_full():
            for number in range(20):
                put(node, path, f"{number:050}", ack="memory")
            (waiting,) = struct.unpack("i", fcntl.ioctl(watch.stdout, termios.FIONREAD, bytes(4)))
            return waiting > size - 100

        wait_for(is_full, "the pipe is full")
        is_full()
        worker = watch.pid if switch == "0" else user.worker(user.helper())
        wait_for(lambda: "pipe" in wait_channel(worker), "it waits for the pipe")
        wait_for(lambda: watch.send_signal(signal.SIGINT) or is_timer_set(worker), "it has seen two presses")
        assert (watch.wait(WAIT_S), watch.stderr.read()) == (0, b"")


def wait_channel(pid):
    with open(f"/proc/{pid}/wchan") as file:
        return file.read()


def has_second_thread(pid):
    with suppress(OSError):  # it has ended, as the worker of an earlier test may
        return len(os.listdir(f"/proc/{pid}/task")) > 1
    return False


def is_timer_set(pid):
    with suppress(OSError), open(f"/proc/{pid}/status") as file:
        caught = int(file.read().partition("SigCgt:")[2].split()[0], 16)
        return bool(caught >> (signal.SIGALRM - 1) & 1)
    return True


@pytest.fixture
def shell(user, node):
    """An interactive bash, which reports at once that a job has stopped."""
    put(node, "t.doomed.a", 1)
    variables = user.env | {"PS1": PROMPT, "TERM": "dumb"}
    bash = pexpect.spawn("bash", ["--norc", "-i", "-b"], env=variables, timeout=WAIT_S, encoding="utf-8")
    bash.delaybeforesend = None
    bash.expect(PROMPT)
    yield bash
    bash.close(force=True)


def exit_code(shell):
    shell.expect(PROMPT)
    shell.sendline("echo code $?")
    shell.expect(r"code (\d+)")
    return int(shell.match[1])


def wait_for_question(shell, user, helper):
    shell.expect("y/N")
    worker = user.worker(helper)
    wait_for(lambda: state_of(worker) == "S", "it reads")  # input() misses a signal that comes earlier


def test_ctrl_z_stops_the_worker_until_fg(user, node, shell):
    helper = user.helper()
    shell.sendline("kv watch t.paused")
    shell.expect("up to date")
    worker = user.worker(helper)
    shell.sendcontrol("z")
    shell.expect("Stopped")
    wait_for(lambda: state_of(worker) == "T", "the worker stops")
    put(node, "t.paused", 1)
    shell.sendline("fg")
    shell.expect("t.paused.* = .*1")
    shell.sendcontrol("c")
    assert exit_code(shell) == 0


@pytest.mark.proof
@pytest.mark.parametrize("is_stopped", [False, True])
def test_a_closed_terminal_ends_the_worker(user, shell, is_stopped):
    helper = user.helper()
    shell.sendline("kv watch t.x")
    shell.expect("up to date")
    worker = user.worker(helper)
    if is_stopped:
        shell.sendcontrol("z")
        shell.expect("Stopped")
    shell.close(force=True)
    wait_for(lambda: state_of(worker) == "Z", "the worker ends")


def test_a_worker_asks_at_the_terminal(user, shell):
    helper = user.helper()
    shell.sendline("kv delete -r t.doomed")
    wait_for_question(shell, user, helper)
    shell.sendcontrol("c")
    assert exit_code(shell) == 130
    shell.sendline("kv delete -r t.doomed")
    shell.expect("y/N")
    shell.sendline("y")
    shell.expect("1 value at and below t.doomed deleted")
    assert not user.cold_runs()


@pytest.mark.proof
@pytest.mark.parametrize(
    "line", ["kv delete -r t.doomed", "kv set t.y -", "kv set t.y --file=/dev/stdin", "stty tostop; kv get t.x"]
)
def test_a_background_job_stops_when_it_uses_the_terminal(shell, line):
    shell.sendline(f"{line} &")
    shell.expect("Stopped")


@pytest.mark.proof
def test_a_question_that_is_sent_to_the_background_waits_for_fg(user, shell):
    helper = user.helper()
    shell.sendline("kv delete -r t.doomed")
    wait_for_question(shell, user, helper)
    shell.sendcontrol("z")
    shell.expect("Stopped")
    wait_for(lambda: state_of(user.worker(helper)) == "T", "the worker stops")  # or it might read the next line
    shell.sendline("bg")
    shell.expect("Stopped")
    shell.sendline("fg")
    shell.expect(r"fg\s+kv delete")
    shell.sendline("y")
    shell.expect("deleted")


@pytest.mark.proof
def test_ctrl_c_while_input_is_read_leaves_no_reader(user, shell):
    helper = user.helper()
    wait_for(lambda: not workers_of(helper), "no worker runs")
    shell.sendline("kv set t.y -")
    wait_for(lambda: any(map(has_second_thread, workers_of(helper))), "a thread reads")
    shell.sendcontrol("c")
    assert exit_code(shell) == 130
    shell.sendline("echo 7 | kv set t.y -")
    shell.expect("t.y = 7")
