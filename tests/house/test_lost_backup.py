"""What the finder of a backup can open, before and after the manual's one command."""

from __future__ import annotations

import re
import subprocess
import tarfile
import urllib.error

import pytest

from kvnode.client import KvError, sync
from kvnode.security.identity import Identity
from tests.support.houses import KV, RealHouse, real_house

__all__ = ["real_house"]
pytestmark = pytest.mark.integration


def link_of(house: RealHouse) -> str:
    return (house.root / "kvnode/admin/login-link").read_text().strip()


def logs_in(house: RealHouse, user: str, token: str) -> bool:
    try:
        house.page("POST", "session", {"user": user, "password": token})
    except urllib.error.HTTPError as error:
        error.close()
        return False
    return True


def test_a_backup_has_no_link_and_a_restore_prints_a_new_one(real_house: RealHouse) -> None:
    first, second = real_house, RealHouse(real_house.root / "b")
    backup = first.root / "host.tar"
    first.init()
    with first.up():
        first.kv("backup", backup)
    old_token = link_of(first).rpartition(":")[2]
    assert old_token.encode() not in backup.read_bytes()
    link = re.search(r"log in at (\S+)", second.kv("restore", backup))[1]
    assert link.startswith(f"{first.url}#login=owner:")
    second.folder = first.folder
    with second.up():
        assert link != link_of(first)
        assert logs_in(second, "owner", link.rpartition(":")[2])
        assert logs_in(second, "owner", old_token), "a browser stays logged in"


def test_after_a_renewal_the_keys_in_a_backup_open_nothing(real_house: RealHouse) -> None:
    house, finder = real_house, RealHouse(real_house.root / "f")
    house.init()
    with house.up():
        house.kv("user", "add", "eva")
        house.kv("grant", "eva", "read", "home.#")
        evas_token = house.kv("user", "token", "eva", "phone")
        house.kv("backup", backup := house.root / "host.tar")
        old_token = link_of(house).rpartition(":")[2]  # a backup of 1.0.0rc1 has it
        finder.kv("restore", backup)
        with tarfile.open(backup) as tar:
            old_code = tar.extractfile("config/admin/recovery-code").read().decode()
        address = f"127.0.0.1:{house.ports['node']}"
        stolen_node = Identity.load(finder.root / "kvnode/house")

        def check_code() -> int:
            command = [*KV, "cluster", "recover", "--check"]
            return subprocess.run(command, env=house.env, input=old_code, text=True, capture_output=True).returncode

        def with_stolen_admin(name: str) -> str:
            return finder.kv("user", "add", name, "--operator", "--node", house.address, code=None)

        def reads_as_the_node() -> bool:
            try:
                with sync.connect(address, identity=stolen_node) as client:
                    return bool(client.get("@.house").value)
            except KvError:
                return False

        assert (check_code(), reads_as_the_node()) == (0, True)
        with_stolen_admin("early")
        assert "early" in house.kv("user", "list")

        said = house.kv("cluster", "secure", "--renew", "--yes", code=None)

        assert "no longer accepts the old keys" in said
        assert "secrets.yaml" in said
        assert (check_code(), reads_as_the_node()) == (4, False)
        assert "another cluster" in with_stolen_admin("late")
        assert not logs_in(house, "owner", old_token)
        assert not logs_in(house, "owner", link_of(finder).rpartition(":")[2])
        assert link_of(house).startswith(house.url)
        assert logs_in(house, "owner", link_of(house).rpartition(":")[2])
        assert logs_in(house, "eva", evas_token)
        house.kv("may", "eva", "read", "home.hall.lamp")
        house.kv("set", "home.hall.motion", "true")
        house.until("home.hall.lamp", True)
        house.write(
            "values: {home.hall.fan: {kind: switch}}\nrules: {fan: {in: home.hall, while: lamp, do: {fan: true}}}\n",
            "more.yaml",
        )
        house.apply()
        house.until("home.hall.fan", True)
    with house.up():
        assert logs_in(house, "eva", evas_token)
        assert house.kv("plan", ".") == "no changes"
