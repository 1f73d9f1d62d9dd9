"""Follow secure.md and the end of store.md, with a network namespace for each host where the system allows it.

The commands that install services are in tests/package/test_how_tos.py.
"""

from __future__ import annotations

import json
import platform
import shutil
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from kvnode.node.upkeep.partitions import LEAST_MS
from tests.docs.console import Foreground
from tests.docs.walk import TIMEOUT_S, Host, Walk
from tests.harness.torture.network import between
from tests.harness.torture.networks import open_network
from tests.support.nodes import linked, wait_for

pytestmark = [pytest.mark.proof, pytest.mark.timeout(900)]

REFUSED = 4


class House(Walk):
    """Three running nodes, and a fourth host without one."""

    def start(self) -> None:
        self.network = self.enter_context(open_network(["attic", "cellar", "garage", "shed"]))
        hosts = [Host(self, name, self.network.place(name)) for name in self.network.hosts]
        self.attic, self.cellar, self.garage, self.shed = hosts
        self.actual |= dict.fromkeys(("attic.lan:27590", "HOST:PORT"), self.attic.node.listen)
        for number, host in enumerate(hosts):
            host.node.peers = self.network.place(host.node.name).peers[:number]
        for host in hosts[:3]:
            host.node.start()
        self.replicates(*hosts[:3])

    def read_code(self, program: Foreground) -> None:
        self.actual["CODE"] = self.actual["6PJ6GB-VXF8WV-5TSWJ8"] = program.find(r"join (\w{6}-\S+)")

    def secure(self, admin: Host, *others: Host) -> None:
        securing = admin.start("kv cluster secure", "--yes")
        self.recovery = securing.find(r"((?:\w{6}-){4}\w{4})")
        self.read_code(securing)
        for host in others:
            assert "has not joined" in admin.type("kv cluster members")
            host.type("kv node join 6PJ6GB-VXF8WV-5TSWJ8")
        assert securing.process.wait(TIMEOUT_S) == 0
        members = admin.type("kv cluster members")
        assert "has not joined" not in members
        assert "without a key" not in members
        admin.type("kv cluster lock")
        self.replicates(admin, *others)

    def replicates(self, writer: Host, *readers: Host) -> None:
        count = writer.run("kv add home.count 1")
        for host in readers:
            host.until("kv get home.count", f"^{count}$")


@pytest.fixture
def unsecured(tmp_path: Path) -> Iterator[House]:
    with House("secure", tmp_path) as house:
        house.start()
        yield house


@pytest.fixture
def house(unsecured: House) -> House:
    unsecured.secure(unsecured.attic, unsecured.cellar, unsecured.garage)
    return unsecured


def test_any_host_can_secure_the_cluster(unsecured: House) -> None:
    unsecured.secure(unsecured.garage, unsecured.attic, unsecured.cellar)
    code, output = unsecured.shed.attempt(f"kv get home.count --node {unsecured.attic.node.listen}")
    assert code != 0
    assert "secured" in output


def test_add_remove_and_readmit_a_host(house: House) -> None:
    attic, shed = house.attic, house.shed
    peers, shed.node.peers = shed.node.peers, ()
    shed.node.start()
    house.read_code(attic.start("kv cluster invite shed"))
    assert "has no peers" in shed.type("kv node join CODE --peer attic.lan:27590")
    shed.node.terminate()
    shed.node.peers = peers
    shed.node.start()
    house.replicates(attic, shed)

    attic.type("kv cluster remove shed")
    wait_for(lambda: not linked(shed.node), "the links to close")
    house.replicates(attic, house.cellar, house.garage)
    assert shed.run("kv get home.count") != attic.run("kv get home.count")
    attic.type("kv cluster admit shed")
    house.replicates(attic, shed)
    attic.until("kv list @.nodes", r"@\.nodes\.shed")


def test_join_with_a_file_and_again_after_losing_the_disk(house: House) -> None:
    attic, shed = house.attic, house.shed
    for _ in range(2):
        attic.type("kv cluster invite shed --file ./invitation")
        shed.node.data.mkdir()
        shutil.move(attic.home / "invitation", shed.node.data)
        with shed.node:
            house.replicates(attic, shed)
            attic.until("kv list @.nodes", r"@\.nodes\.shed")
            assert not (shed.node.data / "invitation").exists()
        shutil.rmtree(shed.node.data)
        attic.type("kv cluster remove shed")


def test_the_admins_host_is_stolen(unsecured: House) -> None:
    house, attic, garage = unsecured, unsecured.attic, unsecured.garage
    house.secure(garage, attic, house.cellar)
    garage.run("kv user add guest; kv user add eva; kv user token eva phone")
    attic.until("kv user list", "phone")
    house.actual |= {"root@garage": f"garage@{platform.node()}"}

    attic.type("kv cluster admin add", stdin=house.recovery)
    assert "secrets.yaml" in attic.type("kv cluster remove garage --stolen")
    assert "guest" in attic.type("kv cluster admin remove root@garage", "--dry-run")
    attic.type("kv cluster admin remove root@garage", "--drop guest", house.recovery)
    attic.type("kv user token eva phone")
    assert [row["user"] for row in json.loads(attic.run("kv user list --format json"))] == ["eva"]
    wait_for(lambda: not linked(garage.node), "the links to close")
    house.replicates(attic, house.cellar)


def test_people_and_agents(house: House) -> None:
    attic, laptop = house.attic, house.shed
    attic.type("kv user add eva --group family")
    attic.type("kv grant family read 'home.#' --except 'home.camera.#'")
    attic.type("kv grant eva write 'home.+.light'")
    assert attic.type("kv may eva write home.attic.light") in house.text
    laptop.env["KV_NODE"] = house.cellar.node.listen
    for _ in range(2):  # the second key replaces a lost one
        house.read_code(attic.start("kv user invite eva"))
        laptop.type("kv user join CODE --node attic.lan:27590 --name eva")
        laptop.until("kv set home.attic.light true", "= true")
        assert laptop.attempt("kv get home.camera.door")[0] == REFUSED
        shutil.rmtree(laptop.home / ".config")
    attic.type("kv user password eva", stdin="long-enough-password")
    attic.type("kv user token eva phone")
    attic.type("kv user remove eva phone")

    house.text += Walk("store", house.folder).text
    agent = attic.spawn("kv agent run modbus meters --dest home.meter")
    agent.find(r"(is admitted)")
    agent.kill()
    assert "home.meter.#" in attic.type("kv agent admit modbus meters")
    attic.type("kv grant modbus-meters read 'home.tariff.#'")
    attic.type("kv user add meters --agent modbus/meters")
    attic.type("kv grant meters write 'home.meter.#'")
    house.read_code(attic.start("kv user invite meters"))
    laptop.type("kv user join CODE --name meters --folder DIR --node attic.lan:27590")
    laptop.spawn("kv agent run modbus meters --data DIR")
    attic.until("kv agent status", "modbus/meters.* running")

    attic.type("kv cluster admin passphrase", stdin="open sesame")
    assert attic.attempt("kv user add guest", "wrong")[0] == REFUSED
    attic.type("kv user invite meters --file invitation", stdin="open sesame")


def test_lost_keys(house: House) -> None:
    attic, cellar, garage = house.attic, house.cellar, house.garage
    shutil.rmtree(attic.home / ".config")
    cellar.type("kv cluster recover --check", stdin=house.recovery)
    cellar.type("kv cluster recover", stdin=house.recovery)

    garage.node.terminate()
    (garage.node.data / "key.pem").unlink()
    house.actual |= {"NAME": "garage", "DIR": str(garage.node.data), "HOST:PORT": cellar.node.listen}
    house.read_code(cellar.start("kv cluster invite NAME"))
    garage.type("kv node join CODE --name NAME --data DIR --peer HOST:PORT")
    garage.node.start()
    house.replicates(attic, cellar, garage)

    shutil.rmtree(cellar.home / ".config")
    house.read_code(garage.start("kv cluster secure --new", "--yes"))
    for host in (attic, cellar):
        host.type("kv node join CODE --new")
    house.replicates(attic, cellar, garage)


def test_all_hosts_are_lost(house: House) -> None:
    attic, cellar = house.attic, house.cellar
    attic.run("kv user add eva; kv grant eva read 'home.#'; kv set home.temp 21.5; kv store backup attic.backup")
    for host in (attic, cellar, house.garage):
        host.node.kill()
        shutil.rmtree(host.node.data)
    shutil.rmtree(attic.home / ".config")

    attic.run("kv store restore attic.backup --data ./attic")
    attic.node.args = ("--listen", f"127.0.0.1:{attic.node.port}")
    with attic.node:
        attic.type("kv cluster recover --members attic.backup.trust", stdin=house.recovery)
    attic.node.args = ()
    attic.node.start()
    assert attic.run("kv may eva read home.temp").startswith("yes")
    cellar.node.start()
    house.read_code(attic.start("kv cluster invite", "cellar"))
    cellar.type("kv node join CODE --peer attic.lan:27590")
    cellar.until("kv get home.temp", "^21.5$")


def test_pull_a_cable(house: House) -> None:
    attic, garage = house.attic, house.garage
    house.text = Walk("store", house.folder).text
    garage.run("kv set home.hello 1 --ack all")
    house.network.block(between(["garage"], ["attic", "cellar"]))
    wait_for(lambda: not linked(garage.node) and linked(attic.node) == {"cellar"}, "the links to time out")
    assert "garage" in attic.type("kv status")
    garage.type("kv set home.hello 2")
    attic.type("kv set home.hello 3")
    house.replicates(attic, house.cellar)
    time.sleep(1.5 * LEAST_MS / 1000)  # the length of the outage: a short one is not reported
    house.network.block(())
    for host in (attic, garage):
        host.until(house.adapt("kv conflicts list"), "home.hello")
        host.until(house.adapt("kv partitions list"), "garage")
