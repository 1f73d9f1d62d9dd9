"""An admin's work at real nodes: installing hosts and agents, withdrawing logins, and lost or stolen keys."""

from __future__ import annotations

import io
import re
import shutil
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager

import anyio
import asyncclick as click
import pytest

from kvnode.cli.errors import CliError
from kvnode.cli.settings import GlobalOptions
from kvnode.cli.trust.admin import admin_folder, administering, create_admin, load_admin
from kvnode.cli.trust.admission import new_cluster
from kvnode.client import KvError, connect
from kvnode.security.identity import Identity
from kvnode.security.statements import LOGIN
from kvnode.security.token_text import cluster_of_token
from kvnode.service import install
from kvnode.testing.processes import NodeProcess, run_kv
from tests.support.commands import kv_here
from tests.support.nodes import ask, linked, wait_for

__all__ = ["kv_here"]
pytestmark = pytest.mark.integration


@pytest.fixture
def kv(kv_here, tmp_path, monkeypatch):
    for name in ("HOME", "XDG_CONFIG_HOME", "XDG_STATE_HOME"):
        monkeypatch.setenv(name, str(tmp_path / name.lower()))
    monkeypatch.setattr(install, "RUNNING", tmp_path / "no-systemd")

    def run(line, *more, typed="", expect=0):
        monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(typed.encode())))
        done = kv_here(*line.split(), *map(str, more))
        assert done.code == expect, done.err
        return (done.out + done.err).strip()

    return run


@pytest.fixture
def attic(kv, tmp_path, monkeypatch):
    with NodeProcess("attic", tmp_path, socket=tmp_path / "a.sock") as node:
        monkeypatch.setenv("KV_NODE", node.address)
        node.recovery = re.search(r"^    (\S+)$", kv("cluster secure --yes"), re.MULTILINE)[1]
        yield node


@contextmanager
def code_of(*words):
    with subprocess.Popen([sys.executable, "-m", "kvnode", *words], stdout=subprocess.PIPE, text=True) as waiting:
        try:
            yield re.search(r"join (\S+)", waiting.stdout.readline())[1]
        finally:
            waiting.kill()


def test_two_commands_install_two_secured_hosts(kv, tmp_path, tmp_path_factory, monkeypatch):
    runtime = tmp_path_factory.mktemp("run")
    monkeypatch.setenv("XDG_RUNTIME_DIR", str(runtime))
    (runtime / "kvnode").mkdir(mode=0o700)
    attic = NodeProcess("attic", tmp_path, socket=runtime / "kvnode/attic.sock")
    cellar = NodeProcess("cellar", tmp_path, peers=[attic.listen], socket=tmp_path / "c.sock")
    joined = []

    def type_on_the_cellar(line, **_):
        if words := line.partition("sudo kv ")[2].split():
            joined.append(pool.submit(run_kv, *words, "--user", "--no-start", "--data", str(cellar.data)))

    with ExitStack() as nodes, ThreadPoolExecutor() as pool:
        monkeypatch.setattr(install, "run", lambda commands: nodes.enter_context(attic))  # systemd's part
        monkeypatch.setattr(click, "echo", type_on_the_cellar)
        first = "node install --user --name attic --secure --yes --invite cellar"
        kv(first, "--data", attic.data, "--listen", attic.listen)
        joined[0].result()
        settings = (tmp_path / "xdg_config_home/kvnode/cellar.yaml").read_text()
        assert 'listen: "[::]:27590"' in settings
        assert "mdns: true" in settings
        assert "insecure" not in settings
        nodes.enter_context(cellar)
        kv("set home.lamp on --ack peer:1 --timeout 30 --node", cellar.address)
        assert kv("get home.lamp --node", attic.address) == "on"
        assert "secured" in kv("get home.lamp --node", cellar.listen, expect=4)


@pytest.mark.parametrize(
    ("options", "message"),
    [("--join X", "needs --peer"), ("--invite b", "needs --secure"), ("--secure --join X", "choose one")],
)
def test_install_options_that_do_not_go_together(kv, tmp_path, options, message):
    assert message in kv(f"node install --user --name a {options}", expect=2)
    assert not list(tmp_path.iterdir())


def test_a_host_is_installed_with_an_invitation(kv, attic, tmp_path):
    file = tmp_path / "shed.invitation"
    kv("cluster invite shed --file", file)
    install_line = "node install --user --no-start --invitation"
    assert "invites shed, not barn" in kv(install_line, file, "--name", "barn", expect=2)
    assert "not an invitation" in kv(install_line, attic.log, expect=2)
    kv(install_line, file)
    assert f'peers: ["{attic.listen}"]' in (tmp_path / "xdg_config_home/kvnode/shed.yaml").read_text()
    identity = Identity.load(tmp_path / "xdg_state_home/kvnode/shed")
    assert identity.trust.whose(identity.key.public) == ("node", "shed")
    assert not file.exists()


def test_an_installed_agent_has_a_key_and_only_its_own_rights(kv, attic, tmp_path):
    kv("user add eva")
    kv("user token eva phone")
    assert "kv grant onewire-house write" in kv("agent install onewire house --user --no-start")
    folder = tmp_path / "xdg_state_home/kvagents/onewire-house"
    identity = Identity.load(folder)
    assert not identity.trust.names(LOGIN)
    kv("grant onewire-house write home.temp")
    kv("agent install onewire house --user --no-start")
    assert Identity.load(folder).key.id == identity.key.id

    async def work():
        async with connect(attic.listen, identity=identity) as agent:
            await agent.set("home.temp", 1)
            await agent.set("@.status.agent.onewire.house", {})
            with pytest.raises(KvError, match="may not"):
                await agent.set("home.door", 1)

    anyio.run(work)
    kv("cluster invite cellar --file", tmp_path / "invitation")
    cellar = NodeProcess("cellar", tmp_path, socket=tmp_path / "c.sock")
    cellar.data.mkdir(mode=0o700)
    shutil.move(tmp_path / "invitation", cellar.data)
    with cellar:
        said = kv("cluster remove attic --stolen --node", cellar.address)
    assert "removed the user onewire-house-attic" in said
    assert "secrets.yaml" in said
    assert "eva phone" not in said, "the hash of a token is of no use"


@pytest.mark.slow
@pytest.mark.parametrize("removed", ["attic", "cellar"])
def test_a_removed_node_learns_of_it_whichever_side_dials(kv, attic, tmp_path, removed):
    kv("cluster invite cellar --file", tmp_path / "invitation")
    kv("cluster lock")
    cellar = NodeProcess("cellar", tmp_path, socket=tmp_path / "c.sock", peers=[attic.listen])
    cellar.data.mkdir(mode=0o700)
    shutil.move(tmp_path / "invitation", cellar.data)
    gone, staying = (attic, cellar) if removed == "attic" else (cellar, attic)

    def knows() -> bool:
        return any(report["kind"] == "removed" for report in ask(gone, lambda client: client.status())["reports"])

    with cellar:
        wait_for(lambda: linked(attic) and linked(cellar), "the link")
        kv("cluster remove", removed, "--node", staying.address)
        wait_for(knows, "the news of the removal")
        assert f"{removed} was removed from the cluster" in kv("doctor --node", gone.address, expect=1)
        kv("cluster admit", removed, "--node", staying.address)
        wait_for(lambda: linked(gone) and not knows(), "the readmission")


@pytest.mark.slow
def test_a_removed_node_cannot_make_the_others_stand_down(kv, attic, tmp_path, monkeypatch):
    kv("cluster invite cellar --file", tmp_path / "invitation")
    kv("cluster lock")
    shutil.copytree(tmp_path / "xdg_config_home", tmp_path / "other-admin")
    kv("cluster remove cellar")
    attic.terminate()
    cellar = NodeProcess("cellar", tmp_path, socket=tmp_path / "c.sock", peers=[attic.listen])
    cellar.data.mkdir(mode=0o700)
    shutil.move(tmp_path / "invitation", cellar.data)
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "other-admin"))
    with cellar:
        kv("cluster remove attic --node", cellar.address)
        attic.start()
        wait_for(lambda: "has been removed" in str(ask(cellar, lambda client: client.status())["peers"]), "a call")
        for node in (attic, cellar):
            assert ask(node, lambda client: client.trust.get()).names("node") == [node.name]


def test_users_with_a_key_on_a_host_are_removed_with_it(kv, attic, tmp_path):
    kv("cluster invite shed --file", tmp_path / "shed")
    assert "no host 'sched'" in kv("user add door --host sched")
    kv("user add door --agent gpio/door --host shed")
    kv("user add door --group doors")
    kv("user add gate-shed")
    for user in ("door", "gate-shed"):
        kv("user invite", user, "--file", tmp_path / user)
    assert re.search(r"^door .* shed$", kv("user list"), re.MULTILINE)
    assert kv("cluster remove shed").endswith("replace it with kv user invite: gate-shed")
    assert "door" not in kv("user list")


def test_a_single_host_is_locked_at_once(kv, attic):
    kv("set home.lamp on")
    assert "secured" in kv("get home.lamp --node", attic.listen, expect=4)


def test_a_token_names_its_cluster_unless_it_is_for_a_small_device(kv, attic):
    kv("user add eva")
    assert cluster_of_token(kv("user token eva script")) == Identity.load(attic.data).trust.cluster
    assert len(kv("user token eva plug --clear")) == 22


def test_commands_that_run_at_once_keep_each_others_grants(kv, attic):
    kv("user add eva")
    paths = [f"home.room{number}" for number in range(4)]

    async def grant(path):
        async with administering(GlobalOptions()) as (_, admin):
            await admin.grant("eva", [[[path], [], "read"]])

    async def work():
        async with anyio.create_task_group() as tasks:
            for path in paths:
                tasks.start_soon(grant, path)

    anyio.run(work)
    for path in paths:
        kv("may eva read", path)


def test_a_waiting_invitation_neither_blocks_nor_undoes_other_commands(kv, attic, tmp_path):
    kv("user add eva")
    with code_of("user", "invite", "eva") as code:
        kv("user add eva --group family")
        kv("grant family read home.#")
        kv("user join --name eva", code, "--folder", tmp_path / "eva", "--node", attic.listen)
    kv("may eva read home.lamp")

    with code_of("user", "invite", "eva") as code:
        kv("user remove eva")
        words = ("user", "join", code, "--name=eva", f"--folder={tmp_path}/again", f"--node={attic.listen}")
        assert run_kv(*words, check=False).returncode == 3
    assert "eva" not in kv("user list")


def test_a_new_admin_key_never_replaces_one_that_has_just_been_created(kv):
    first, second = new_cluster(b"first"), new_cluster(b"second")
    anyio.run(create_admin, *first)
    with pytest.raises(CliError, match="already exists"):
        anyio.run(create_admin, *second)
    assert load_admin().key.id == first[0].id


def test_a_withdrawn_token_ends_its_own_connection_only(kv, attic):
    kv("user add eva")
    kv("grant eva write home.#")
    tokens = [kv("user token eva", device) for device in ("phone", "tablet")]

    async def work():
        async with (
            connect(attic.listen, login=("eva", tokens[0])) as phone,
            connect(attic.listen, login=("eva", tokens[1])) as tablet,
        ):
            await phone.set("home.lamp", 1)
            await anyio.to_thread.run_sync(run_kv, "user", "remove", "eva", "phone", "--node", attic.address)
            await tablet.set("home.lamp", 2)
            with pytest.raises(KvError):
                await phone.set("home.lamp", 3, timeout=0.3)

    anyio.run(work)
    assert kv("get home.lamp") == "2"


def test_a_code_admits_each_name_once_and_a_damaged_key_is_replaced(kv, attic, tmp_path):
    cellar = NodeProcess("cellar", tmp_path, peers=[attic.listen], socket=tmp_path / "c.sock")
    cellar.data.mkdir(mode=0o700)
    (cellar.data / "key.pem").write_text("damaged")
    with code_of("cluster", "invite", "cellar", "shed") as code:
        join = f"node join --name cellar {code} --peer {attic.listen} --data"
        assert f"did you mean {cellar.data}?" in kv(join, tmp_path / "celar", expect=2)
        assert f"did you mean {cellar.data}?" in kv(join, tmp_path, expect=2)
        assert "has the key of attic" in kv(join, attic.data, expect=4)
        kv("node join --name cellar", code, "--peer", attic.listen, "--data", cellar.data)
        for name in ("cellar", "garage"):
            kv("node join --name", name, code, "--peer", attic.listen, "--data", tmp_path / "other", expect=3)
    with cellar:
        kv("set home.lamp on --ack peer:1 --timeout 30 --node", cellar.address)
        shutil.rmtree(admin_folder())  # and the recovery code is lost, too
        with code_of("cluster", "secure", "--new", "--yes") as code:
            assert "secured" in kv("get home.lamp --node", attic.listen, expect=4)
            kv("node join --new", code, "--node", cellar.address)
        kv("set home.door shut --ack peer:1 --timeout 60 --node", cellar.address)
        assert (kv("get home.lamp"), kv("get home.door")) == ("on", "shut")


def test_a_renewal_keeps_the_users_and_takes_the_other_hosts_along(kv, attic, tmp_path):
    cellar = NodeProcess("cellar", tmp_path, peers=[attic.listen], socket=tmp_path / "c.sock")
    cellar.data.mkdir(mode=0o700)
    kv("cluster invite cellar --file", cellar.data / "invitation")
    kv("user add eva")
    kv("grant eva read home.#")
    old_keys = set(re.findall(r"\w{32}", kv("cluster members")))
    with cellar:
        kv("set home.lamp on --ack peer:1 --timeout 30 --node", cellar.address)
        with code_of("cluster", "secure", "--renew", "--yes") as code:
            kv("node join --new", code, "--node", cellar.address)
        kv("set home.door shut --ack peer:1 --timeout 60 --node", cellar.address)
        kv("may eva read home.door --node", cellar.address)
        new_keys = set(re.findall(r"\w{32}", kv("cluster members --node", cellar.address)))
    assert (len(new_keys), old_keys & new_keys) == (3, set())


def test_a_passphrase_protects_the_admins_key_and_a_thiefs_user_is_dropped(kv, attic):
    kv("user add eva")
    kv("cluster admin passphrase", typed="open sesame\n")
    assert "passphrase is wrong" in kv("user add thief", typed="guess\n", expect=4)
    kv("user add thief --operator", typed="open sesame\n")
    stolen = re.search(r"^admin .* (\w{32})", kv("cluster members"), re.MULTILINE)[1]
    shutil.rmtree(admin_folder())
    kv("cluster admin add", typed=attic.recovery)
    assert re.search(r"thief.*operator", kv("cluster admin remove --dry-run", stolen))
    kv("cluster admin remove --drop thief", stolen, typed=attic.recovery)
    assert re.findall(r"^(?:user|node) +(\S+)", kv("cluster members"), re.MULTILINE) == ["attic", "eva"]
