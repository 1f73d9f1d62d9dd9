"""A host with no options of its own serves the clients of the first one."""

from __future__ import annotations

import json
import shutil
import subprocess
import tarfile
from pathlib import Path as FilePath

import pytest

from kvagents.framework.running.rights import rights_from
from kvagents.mqtt.io.refusals import MAX_NAMED, REPEATED, Refusals
from kvagents.mqtt.passwords import Hash, parse_password_file, password_file
from kvhouse.host.broker_files import broker_here
from kvhouse.host.hosts import Layout, Settings
from kvhouse.host.inheritance import inheritance_in, off_the_address
from kvhouse.planning.roster import placement
from kvnode.model.dialling import Caller, callers_in
from kvnode.model.health import HostHealth
from kvnode.security.rights import PASSWORDS
from tests.house.test_exporting import house_of
from tests.support.houses import RealHouse, real_house
from tests.support.nodes import wait_for

__all__ = ["real_house"]
ALL = {"listen": ["[::]:1883"]}
USUAL = {"listen": "127.0.0.1:1883"}
LOGINS = {"users": "/old/users", "acl": "/old/acl"}
TLS = {"tls-listen": ["[::]:8883"], "certfile": "/old/cert"}


def settings_of(attic: dict, cellar: dict, **more) -> Settings:
    house = house_of(json.dumps({"hosts": {"cellar": {"broker": cellar, **more}, "attic": {"broker": attic}}}))
    return Settings.of(house, house.hosts["cellar"], FilePath("/house"))


@pytest.mark.parametrize(
    ("attic", "cellar", "expected"),
    [
        (ALL | LOGINS | TLS, {}, ALL | LOGINS | TLS),
        (ALL | {"insecure": True}, {}, ALL),
        (ALL | LOGINS | {"allow_anonymous": True}, {}, ALL | LOGINS),
        (ALL | LOGINS | TLS, USUAL, USUAL | LOGINS),
        (ALL | LOGINS, {"users": "/own"}, ALL | {"users": "/own"}),
        (ALL | LOGINS, {"cluster_users": True}, ALL | {"cluster-users": True}),
        ({"listen": "[::]:1884"}, {}, {"listen": ["[::]:1884", "127.0.0.1:1883"]}),
        ({"listen": "10.77.0.1:1883", "insecure": True}, {}, USUAL),
        (USUAL | {"insecure": True}, ALL, ALL),
        (ALL | LOGINS | {"allow_anonymous": True}, ALL, ALL | LOGINS),
        (ALL, {"insecure": True}, USUAL | {"insecure": True}),
    ],
)
def test_a_broker_inherits_what_it_does_not_set_and_opens_no_listener_of_its_own(attic, cellar, expected) -> None:
    assert settings_of(attic, cellar).in_force().servers["broker"] == expected


def test_clients_without_a_password_follow_the_houses_address() -> None:
    hosts = {"cellar": {}, "attic": {"broker": ALL | {"insecure": True}}}
    house = house_of(json.dumps({"address": "10.77.0.10", "hosts": hosts}))
    assert Settings.of(house, house.hosts["cellar"], FilePath("/house")).in_force().servers["broker"]["insecure"]


def test_a_host_that_may_not_lead_inherits_nothing() -> None:
    assert settings_of(ALL | LOGINS, {}, lead=False).in_force().servers["broker"] == USUAL


def test_a_broker_without_its_files_admits_fewer_clients(tmp_path: FilePath) -> None:
    layout = Layout.of("cellar", {"HOME": str(tmp_path), "XDG_STATE_HOME": str(tmp_path)})
    broker = broker_here(settings_of(ALL | LOGINS | TLS | {"allow-anonymous": True}, {}), layout)
    assert broker.options == ALL
    assert [FilePath(file).name for file in broker.missing] == ["users", "acl", "cert"]


def test_a_listener_on_one_address_cannot_follow_the_houses() -> None:
    (warning,) = off_the_address(house_of("address: 10.77.0.1\nhosts: {attic: {broker: {listen: 10.77.0.1}}}"))
    assert "listen on 0.0.0.0" in warning


@pytest.mark.parametrize(
    ("attic", "entry", "roams"),
    [
        ({"hass": {}}, {}, True),
        ({"hass": {"allow": "notify.*"}}, {}, False),
        ({"hass": {}, "lead": False}, {}, False),
        ({"hass": {}}, {"url": "http://localhost:8123"}, False),
    ],
)
def test_hass_roams_unless_it_needs_its_host(attic: dict, entry: dict, roams: bool) -> None:
    house = house_of(json.dumps({"hosts": {"attic": attic, "cellar": {}}, "agents": {"hass.house.adopted": entry}}))
    assert placement(house) == {"attic": ["hass/house"], "cellar": ["hass/house"] * roams}


def test_no_grant_covers_the_hashes() -> None:
    rights = rights_from([[["#", "@.#", "@.mqtt.passwords.#"], [], mode] for mode in ("read", "write")])
    path = (*PASSWORDS, "attic", "users")
    assert not rights.may(path, "read")
    assert not rights.may(path, "write")
    assert not any(rights.reads_all_below(path[:size]) for size in range(len(path) + 1))
    assert rights.reads_all_below(("@", "mqtt", "logins"))


def test_refused_logins_share_one_short_message() -> None:
    refusals = Refusals()
    for number in range(2000):
        repeats = [refusals.refused(f"{number}\n" * 500, "", "10.77.0.5", 0) for _ in range(REPEATED)]
        assert repeats == [False, False, True]
    message = refusals.message(0)
    assert (message.count("the login"), message.isprintable()) == (MAX_NAMED, True)
    assert len(message) < 600
    assert refusals.message(7200) is None


def test_the_stored_inheritance_callers_and_losses_keep_their_meaning() -> None:
    folder = FilePath(__file__).parents[1] / "fixtures/hosts-2"
    entries = json.loads((folder / "entries.json").read_text())
    saved = Settings.read(folder / "cellar.host.json")
    assert saved.inheritance == inheritance_in(entries["@.house"], "cellar")
    assert (saved.inheritance.logins_from, saved.in_force().listener("broker").host) == ("attic", "::")
    assert parse_password_file(entries["@.mqtt.passwords.attic.users"].encode())["old"].fits(b"secret")
    assert Caller("old", "dryer", "old", "10.77.0.10", 8883) in callers_in(entries["@.mqtt.callers.attic"])
    assert HostHealth.from_value(entries["@.house.health.cellar"]).lacking == ("broker",)
    (loss,) = HostHealth.from_value(entries["@.house.health.attic"]).what_stops()
    assert loss.sentence("attic") == "without attic, 1 device stops, because the next broker would not admit it"


def publishes(house: RealHouse, user: str, topic: str = "own/a", password: str = "old") -> bool:
    words = f"mosquitto_pub -h 127.0.0.1 -p {house.ports['broker']} -u {user} -P {password} -V 5 -q 1 -m 1 -t {topic}"
    done = subprocess.run(words.split(), capture_output=True)
    return not (done.returncode or done.stderr)


def passwords(*users: str) -> str:
    return password_file(dict.fromkeys(users, Hash.of(b"old", bytes(12), 101)))


@pytest.mark.integration
@pytest.mark.timeout(600)
@pytest.mark.needs("mosquitto_pub")
def test_logins_follow_edits_on_either_host_and_return_to_a_new_disk(real_house: RealHouse) -> None:
    attic, cellar = (RealHouse(real_house.root / name[0], name) for name in ("attic", "cellar"))
    hosts = {
        house.host: {server: {"listen": f"127.0.0.1:{port}"} for server, port in house.ports.items()}
        for house in (attic, cellar)
    }
    hosts["attic"]["broker"] |= {"users": "passwd", "acl": "acl"}
    hosts["cellar"]["node"]["peer"] = hosts["attic"]["node"]["listen"]
    for house in (attic, cellar):
        house.write(f"hosts: {json.dumps(hosts)}")
    attic.write(passwords("plug", "sold"), "passwd")
    attic.write("pattern own/#\n", "acl")
    invitation = real_house.root / "invitation"
    copy = cellar.root / "kvagents/mqtt/users"

    with attic.up("--host", "attic") as first:
        attic.kv("cluster", "invite", "cellar", "--file", invitation)
        with cellar.up("--host", "cellar", "--invitation", invitation):
            wait_for(lambda: publishes(cellar, "plug"), "the old login at the standby")
            assert not publishes(cellar, "plug", "other/a")
            attic.kv("mqtt", "user", "remove", "sold", "--users", "passwd")
            cellar.until("@.mqtt.logins.cellar", lambda policy: policy["names"] == ["plug"])
            assert not any(publishes(cellar, "sold") for _ in range(REPEATED))
            wait_for(lambda: "refusing the login 'sold'" in cellar.kv("doctor", code=None), "the error")
            cellar.kv("doctor", "--bundle", "bundle.tar.gz", code=None)
            with tarfile.open(cellar.folder / "bundle.tar.gz") as bundle:
                assert not any(b"$7$" in bundle.extractfile(member).read() for member in bundle)

            first.terminate()
            first.wait()
            copy.write_text(passwords("plug", "sold", "new"))
            cellar.until("@.mqtt.passwords.attic.users", copy.read_text())
            assert publishes(cellar, "sold")
            wait_for(lambda: "refusing" not in cellar.kv("doctor", code=None), "the end of the error")

            shutil.move(attic.root / "kvnode/admin", cellar.root / "kvnode/admin")
            for folder in ("kvnode", "kvagents"):
                shutil.rmtree(attic.root / folder)
            (attic.folder / "acl").unlink()
            invitation.unlink(missing_ok=True)
            hosts["attic"]["node"]["peer"] = hosts["cellar"]["node"]["listen"]
            attic.write(f"hosts: {json.dumps(hosts)}")
            cellar.kv("cluster", "remove", "attic")
            cellar.kv("cluster", "invite", "attic", "--file", invitation)
            with attic.up("--host", "attic", "--invitation", invitation):
                wait_for(lambda: publishes(attic, "new"), "the newest login on the new disk")
                assert not publishes(attic, "new", "other/a")
                assert (attic.folder / "passwd.old").read_text() == passwords("plug")
