"""A house whose broker has mosquitto's password file and ACL: the broker, adoption and ``kv mqtt login`` agree."""

from __future__ import annotations

import json
import shutil
import subprocess

import pytest

from kvagents.mqtt.passwords import Hash, password_file
from tests.support.browser import expect, launch, new_tab
from tests.support.houses import RealHouse, real_house

__all__ = ["real_house"]

ACL = """
user zigbee2mqtt
topic zigbee/#
user owner
topic own/#
pattern write homeassistant/#
"""


@pytest.mark.slow
@pytest.mark.integration
@pytest.mark.timeout(300)
@pytest.mark.needs("mosquitto_pub", "chromium")
def test_old_logins_and_new_ones_keep_their_own_rights(real_house: RealHouse) -> None:
    house = real_house
    house.write(password_file(dict.fromkeys(("zigbee2mqtt", "owner"), Hash.of(b"old", bytes(12), 101))), "passwd")
    house.write(ACL, "acl")
    house.write("hosts: {house: {broker: {users: passwd, acl: acl}}}\n")

    def publishes(user: str, password: str, topic: str, payload: str = "1") -> bool:
        options = [
            "-h",
            "127.0.0.1",
            "-p",
            str(house.ports["broker"]),
            "-u",
            user,
            "-P",
            password,
            "-V",
            "5",
            "-q",
            "1",
        ]
        done = subprocess.run(["mosquitto_pub", *options, "-r", "-t", topic, "-m", payload], capture_output=True)
        return not (done.returncode or done.stderr)

    with house.up("--free-ports"), launch() as browser, new_tab(browser, house.url) as tab:
        for user, name in (("zigbee2mqtt", "Washer"), ("owner", "Stranger")):
            plug = {"unique_id": name, "command_topic": "zigbee/washer/set", "device": {"ids": name, "name": name}}
            assert publishes(user, "old", f"homeassistant/switch/{name}/config", json.dumps(plug))
        reason = "it comes from owner, which may not use zigbee/washer/set"
        listed = json.loads(house.kv("mqtt", "discovered", "--format", "json"))
        assert {row["name"]: row.get("refused") for row in listed} == {"Washer": None, "Stranger": reason}

        link = (house.root / "kvnode/admin/login-link").read_text().strip()
        tab.open("#" + link.partition("#")[2])
        page = tab.open("#/setup")
        expect(page.get_by_role("button", name="Adopt Washer")).to_be_visible(timeout=90_000)
        expect(page.get_by_text(reason, exact=True)).to_be_visible()

        new = json.loads(house.kv("mqtt", "login", "zigbee2mqtt", "--format", "json"))
        assert publishes(new["user"], new["password"], "zigbee2mqtt/lamp")
        assert not publishes(new["user"], new["password"], "zigbee/washer/set")
        assert not publishes("owner", "old", "kv/home/door"), "it is not the cluster's user of that name"
        assert not publishes("owner", link.rpartition(":")[2], "own/topic")

        shutil.rmtree(house.root / "kvnode/admin")
        said = house.kv("doctor", "--node", f"127.0.0.1:{house.ports['node']}", code=1)
        assert "is running, but it needs a login" in said
