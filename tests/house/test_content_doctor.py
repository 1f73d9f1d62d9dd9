"""``kv doctor`` finds no problem in a healthy house, whatever its settings are. This runs in a network of its own."""

from __future__ import annotations

import json
import re
import subprocess
import tempfile
from pathlib import Path

import pytest

from kvhouse.files.folder import SECTIONS, SETTINGS
from kvnode.cli.checks.entry_checks import system_mistakes
from kvnode.core.path import Path as TreePath
from tests.failover.advice import is_served
from tests.failover.lan import ADDRESS, ROUTER, Host, Machine, make_switch, until
from tests.failover.test_real_hosts import run_apart

SUBTREES = (Path(__file__).parents[2] / "docs/reference/subtrees.md").read_text(encoding="utf-8")
HOUSE = {
    "zone": "Europe/Berlin",
    "locale": "de-DE",
    "address": ADDRESS,
    "backup": False,
    "trial": True,
    "hosts": {"attic": {"lead": "prefer"}},
    "agents": {"hass": {}},
    "values": {
        "home.dark": {"kind": "switch", "initial": False},
        "home.sauna": {"kind": "switch", "initial": False, "adults": True},
    },
    "rules": {"dusk": {"in": "home", "while": "dark", "do": {"sauna": False}}},
    "entries": {"@.history.sauna": {"pattern": "home.sauna", "versions": 5}},
}


@pytest.mark.slow
@pytest.mark.timeout(400)
@pytest.mark.needs("unshare", "nsenter", "ip", "mosquitto_pub")
def test_with_every_setting_and_after_a_childs_refused_command(capfd) -> None:
    assert HOUSE.keys() == {*SETTINGS, *SECTIONS}
    run_apart(capfd, __name__)


def test_no_documented_subtree_is_unknown() -> None:
    tops = set(re.findall(r"`@\.([a-z_]+)", SUBTREES))
    assert "sources" in tops
    assert not [line for top in tops for line in system_mistakes(TreePath(("@", top)), {}) if "reads" in line]


def main(folder: Path) -> None:
    make_switch()
    Machine("router", ROUTER)
    attic = Host("attic", "10.77.0.1", folder / "attic", {"house.yaml": json.dumps(HOUSE)})
    assert attic.up(), attic.log
    until(is_served, "the address")
    attic.kv("web", "invite", "ben", "--child")
    token = attic.kv("user", "token", "ben", "tablet", "--clear")
    words = f"mosquitto_pub -h {ADDRESS} -u ben -P {token} -V 5 -q 1 -t kv/home/sauna -r -m true"
    assert "Not authorized" in subprocess.run(words.split(), capture_output=True, text=True).stderr
    attic.kv("doctor")
    (attic.card / "house/house.yaml").write_text(json.dumps(HOUSE | {"backup": str(folder), "trial": False}))
    attic.kv("apply", "house", "--yes")
    attic.kv("doctor")
    attic.kill()


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="kv-") as scratch:
        main(Path(scratch))
