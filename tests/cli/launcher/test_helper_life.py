"""When a helper starts, whom it serves, and when it ends."""

import itertools
import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from bench.warm import KV, end, listening
from kvnode.cli.launcher.helper import Code
from kvnode.data.system.memory import spare_bytes
from tests.support.nodes import ask, put, wait_for
from tests.support.warm_kv import WAIT_S, new_user, state_of
from tests.unit.node.upkeep.test_memory_watch import MIB, unit, write

pytestmark = pytest.mark.integration
THRICE = "for n in 1 2 3; do {} kv get t.x; done"
KNOCK = """
import socket, sys
with socket.socket(socket.AF_UNIX) as line:
    line.connect(sys.argv[1])
    print("served" if line.recv(4) else "refused")
"""


def wait_for_end(user):
    wait_for(lambda: not user.processes(), "the helpers end")


def test_the_second_command_starts_a_helper_that_holds_nothing_of_it(newcomer):
    assert newcomer.sh("kv get t.x") == "1\n"
    assert not newcomer.processes()
    assert newcomer.sh("(flock 9; kv get t.x) 9>lock; flock -n lock echo free", KV_SECRET="hush") == "1\nfree\n"
    assert len(newcomer.cold_runs()) == 2
    wait_for(lambda: bool(listening(newcomer.home)), "the helper is ready")
    place = Path(f"/proc/{newcomer.helper()}")
    assert b"t.x" not in (place / "cmdline").read_bytes()
    assert b"KV_" not in (place / "environ").read_bytes()
    assert (place / "cwd").readlink() == Path("/")
    assert newcomer.sh("kv get t.x") == "1\n"
    assert not newcomer.cold_runs()


def test_a_helper_starts_without_the_setsid_of_posix_spawn(node):
    with new_user(node.address, "import os; del os.posix_spawn") as user:
        assert user.sh(THRICE.format("")) == "1\n" * 3
        user.warm()
        assert os.getsid(user.helper()) == user.helper()


@pytest.mark.parametrize("function", ["os.sched_getscheduler", "subprocess.Popen.__init__"])
def test_no_failure_of_the_helper_reaches_a_command(node, function):
    breakage = f"import os, subprocess; {function} = None"
    with new_user(node.address, breakage) as user:
        assert user.sh("for n in 1 2 3; do kv get t.x || echo failed; done") == "1\n" * 3


@pytest.mark.parametrize(
    "script",
    [
        THRICE.format("KV_HELPER=0"),
        *(
            pytest.param(script, marks=pytest.mark.proof)
            for script in (
                THRICE.format("KV_HELPER=off"),
                THRICE.format("nice -n $n"),
                THRICE.format("INVOCATION_ID=$n"),  # as from a timer, whose control group keeps its name
                THRICE.format("setpriv --no-new-privs"),
                THRICE.format("touch -c -d '11 minutes ago' run/*/last;"),
                f"kv lock t.lock -- sh -c '{THRICE.format('')}'",
                f"mkdir -m 755 run/kvnode-helper-$UID; {THRICE.format('')}; ls run/*",
                f"mkdir -m 700 elsewhere; ln -s ../elsewhere run/kvnode-helper-$UID; {THRICE.format('')}; ls elsewhere",
                f"long=$HOME/$(printf %0100d 0); mkdir $long; {THRICE.format('XDG_RUNTIME_DIR=$long')}",
            )
        ),
    ],
)
def test_no_helper_starts(newcomer, script):
    assert newcomer.sh(script) == "1\n" * 3
    assert not newcomer.processes()


@pytest.mark.proof
@pytest.mark.needs("unshare")
@pytest.mark.parametrize(
    "script",
    [
        THRICE.format("unshare --mount"),
        f"mkdir -m 700 run/kvnode-helper-0; chown 65534 run/*; {THRICE.format('')}; ls run/*",
        f"unshare --pid --fork --mount-proc sh -c '{THRICE.format('')}'",
    ],
)
def test_no_helper_is_left_by_a_namespace_or_in_a_foreign_folder(newcomer, script):
    assert newcomer.sh(script) == "1\n" * 3
    assert not newcomer.processes()


@pytest.mark.proof
@pytest.mark.needs("unshare")
@pytest.mark.parametrize(("available_mb", "helpers"), [(200, 0), (400, 1)])
def test_no_helper_starts_if_memory_is_short(newcomer, available_mb, helpers):
    (newcomer.home / "meminfo").write_text(f"MemTotal: 1000000 kB\nMemAvailable: {available_mb}000 kB\n")
    script = "mount --bind meminfo /proc/meminfo; kv get t.x; kv get t.x; find run -type s | wc -l"
    assert newcomer.sh(f"unshare --mount sh -c '{script}'") == f"1\n1\n{helpers}\n"


@pytest.mark.parametrize(("files", "spare_mib"), [({}, 500), (unit(40), 60), (unit(40, limit=900 * MIB), 500)])
def test_spare_memory_is_the_least_of_the_machine_and_the_unit(tmp_path, files, spare_mib):
    write(tmp_path, {"proc/meminfo": "MemFree: 1 kB\nMemAvailable:   512000 kB\nBuffers: 2 kB", **files})
    assert spare_bytes(tmp_path) == spare_mib * MIB


@pytest.mark.proof
@pytest.mark.parametrize("place", ["tmp", "sandbox"])
def test_without_a_runtime_folder_or_in_a_sandbox_the_socket_is_elsewhere(newcomer, place):
    (newcomer.home / "sandbox").mkdir()
    newcomer.warm({"tmp": "env -u XDG_RUNTIME_DIR", "sandbox": "KV_SANDBOX='~/sandbox'"}[place])
    assert listening(newcomer.home / place)


@pytest.mark.parametrize(
    "prefix",
    [
        "nice",
        "setpriv --no-new-privs",
        "prlimit --fsize=1000",
        *(
            pytest.param(prefix, marks=pytest.mark.needs("unshare"))
            for prefix in (
                "unshare --net",
                "unshare --mount",
                "unshare --user",
                "setpriv --groups 65534",
                "setpriv --bounding-set -chown",
            )
        ),
    ],
)
def test_a_caller_of_another_context_gets_no_worker(user, prefix):
    knock = f"python -c '{KNOCK}' {user.folder}/*.sock"
    assert user.sh(f"{prefix} {knock}; {knock}").split() == ["refused", "served"]


@pytest.mark.proof
@pytest.mark.needs("unshare")
def test_a_helper_neither_leaves_its_network_nor_keeps_it_alive(newcomer):
    newcomer.warm()
    first = newcomer.helper()
    script = "until : >cold-runs; kv get t.x 2>/dev/null; code=$?; [ ! -s cold-runs ]; do :; done; echo $code"
    assert newcomer.sh(f"unshare --net sh -c '{script}'") == "3\n"
    wait_for(lambda: newcomer.processes() == {first}, "the namespace's helper ends")


def test_changed_code_is_never_served(newcomer):
    newcomer.warm()
    helper = newcomer.helper()
    before = newcomer.module.stat()
    with newcomer.module.open("r+") as module:  # the same inode, size and time of modification
        module.write("#")
    os.utime(newcomer.module, ns=(before.st_atime_ns, before.st_mtime_ns))
    assert newcomer.sh("kv get t.x") == "1\n"
    assert newcomer.cold_runs()
    wait_for(lambda: state_of(helper) == "Z", "the helper ends")


def test_a_file_that_environments_share_changes_by_an_edit_and_not_by_a_further_link(tmp_path):
    module = tmp_path / "module.py"
    module.write_text("a = 1")
    os.utime(module, (0, 0))
    os.link(module, tmp_path / "in-cache")
    code = Code([str(module)])
    linked_ns = module.stat().st_ctime_ns
    names = (tmp_path / f"link-{number}" for number in itertools.count())
    wait_for(lambda: os.link(module, next(names)) or module.stat().st_ctime_ns != linked_ns, "its ctime changes")
    assert code.is_current()
    module.write_text("a = 2")
    assert not code.is_current()


@pytest.mark.proof
def test_an_edit_of_a_checkout_takes_effect_at_once(newcomer):
    checkout = newcomer.home / "site/kvnode"
    shutil.copytree(Path(sys.modules["kvnode"].__file__).parent, checkout)
    newcomer.warm()
    source = checkout / "cli/commands/get.py"
    source.write_text(source.read_text().replace("Print the value at PATH", "Show the value at PATH"))
    assert "Show the value" in newcomer.sh("kv get --help")
    newcomer.warm()
    assert "Show the value" in newcomer.sh("kv get --help")


CHANGE_WHILE_LOADING = """
if "kvnode.cli.launcher.helper" in sys.orig_argv:
    os.utime(__file__)
"""


@pytest.mark.proof
def test_code_that_changes_while_it_is_loaded_is_never_served(node):
    with new_user(node.address, CHANGE_WHILE_LOADING) as user:
        user.sh("kv get t.x; kv get t.x")
        assert list(user.folder.glob("*.sock"))
        wait_for_end(user)


HANG_WHILE_LOADING = """
if "kvnode.cli.launcher.helper" in sys.orig_argv:
    os.kill(os.getpid(), 19)
"""


@pytest.mark.proof
def test_no_command_waits_for_a_starting_helper_or_starts_a_second(node):
    with new_user(node.address, HANG_WHILE_LOADING) as user:
        assert user.sh(f"{THRICE.format('')}; {THRICE.format('')}") == "1\n" * 6
        assert len(user.processes()) == 1
        assert list(user.folder.glob("*.sock")), "a command has waited, and given the helper up"


@pytest.mark.proof
@pytest.mark.parametrize("change", ["rm -r run/*", "rm site/sitecustomize.py", "mkdir site/new_package"])
def test_a_helper_ends_by_itself_when_its_folder_or_its_code_changes(newcomer, change):
    newcomer.warm()
    newcomer.sh(change)
    wait_for_end(newcomer)


SOON_IDLE = """
if "kvnode.cli.launcher.helper" in sys.orig_argv:
    import kvnode.cli.launcher
    kvnode.cli.launcher.IDLE_S = 3
"""


@pytest.mark.proof
def test_an_idle_helper_ends_and_its_watch_goes_on(node):
    with new_user(node.address, SOON_IDLE) as user:
        user.warm()
        helper = user.helper()
        with user.watching("t.lasting") as watch:
            assert not user.cold_runs()
            wait_for(lambda: state_of(helper) == "Z", "the helper ends")
            assert not list(user.folder.glob("*.sock"))
            put(node, "t.lasting", 1)
            assert b"t.lasting = 1" in watch.stdout.readline()


@pytest.mark.proof
def test_a_killed_helper_is_replaced_and_its_watch_goes_on(newcomer):
    newcomer.warm()
    with newcomer.watching("t.orphan") as watch:
        end(newcomer.helper())
        newcomer.sh("kv set t.orphan 1")
        assert b"t.orphan = 1" in watch.stdout.readline()
        newcomer.warm()


@pytest.mark.proof
def test_a_frozen_helper_is_given_up_and_repeats_no_write(newcomer, node):
    newcomer.warm()
    helper = newcomer.helper()
    os.kill(helper, signal.SIGSTOP)
    newcomer.sh("kv set t.once 1")
    written = ask(node, lambda kv: kv.get("t.once"))
    os.kill(helper, signal.SIGCONT)
    wait_for(lambda: state_of(helper) == "Z", "the helper ends")
    assert ask(node, lambda kv: kv.get("t.once")).dot == written.dot


FAILING_WORKER = """
if "kvnode.cli.launcher.helper" in sys.orig_argv:
    sys.addaudithook(lambda event, details: event == "os.putenv" and details[0] == b"FAIL" and os._exit(1))
"""


@pytest.mark.proof
def test_the_launcher_runs_a_command_that_a_worker_has_failed_to_take_over(node):
    with new_user(node.address, FAILING_WORKER) as user:
        user.warm()
        assert user.sh("echo 7 | FAIL=1 kv set t.y - >/dev/null; kv get t.y") == "7\n"
        assert len(user.cold_runs()) == 1


@pytest.mark.proof
def test_twenty_at_once_write_once_each_and_start_one_helper(newcomer):
    for _ in ("without a helper", "with one"):
        lines = newcomer.sh("for n in $(seq 20); do kv set t.many.n$n 1 & done; wait").splitlines()
        ticks = sorted(int(line.rpartition(":")[2].rstrip(")")) for line in lines)
        assert ticks == list(range(ticks[0], ticks[0] + 20))
        newcomer.warm()
        wait_for(lambda: len(newcomer.processes()) == 1, "one helper is left")


@pytest.mark.proof
def test_a_user_has_at_most_two_helpers(newcomer):
    for zone in ("UTC", "Asia/Tokyo", "Europe/Rome"):
        newcomer.warm(TZ=zone)
    wait_for(lambda: len(newcomer.processes()) == 2, "the oldest helper ends")


@pytest.mark.proof
def test_the_end_of_a_locked_job_spares_other_commands(newcomer, node):
    command = [KV, "lock", "t.lock", "--", "bash", "-c", "kv get t.x; kv get t.x; echo twice; read"]
    with subprocess.Popen(command, env=newcomer.env, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as job:
        assert b"twice\n" in iter(job.stdout.readline, b"")
        newcomer.warm()
        with newcomer.watching("t.spared") as watch:
            job.communicate(b"\n", WAIT_S)
            put(node, "t.spared", 1)
            assert b"t.spared = 1" in watch.stdout.readline()


@pytest.mark.proof
def test_a_helper_does_not_grow(user):
    def use():
        user.sh("for n in $(seq 100); do kv set t.y $n; done")
        resident_pages = int(Path(f"/proc/{helper}/statm").read_text().split()[1])
        return resident_pages

    helper = user.helper()
    before = use()
    assert use() <= before + 16
    wait_for(lambda: user.processes() == {helper} and len(os.listdir(f"/proc/{helper}/fd")) == 3, "all is released")
