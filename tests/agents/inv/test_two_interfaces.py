"""A host with cable and Wi-Fi in one network, on the real kernel in a network namespace."""

from __future__ import annotations

import subprocess
import sys

import pytest

NETWORK = """
for number in 1 2; do
    ip link add lan$number up type veth peer name switch$number
    ip link set switch$number up
    ip address add 192.0.2.$number/28 dev lan$number metric $number
    ip ntable change name arp_cache dev lan$number delay_probe 10 retrans 10
    ip neighbour add 192.0.2.7 lladdr 02:00:00:00:00:07 dev lan$number nud stale
done
exec "$@"
"""
SEARCH = """
import time
from kvagents.inv.presence import lan

def undecided():
    return [entry for entry in lan.look(0).neighbours if entry.answers is None]

print(len(undecided()))
while undecided():
    lan.probe(["192.0.2.7"])
    time.sleep(0.1)
print("gone")
"""


@pytest.mark.integration
@pytest.mark.needs("unshare", "ip")
def test_a_phone_that_has_left_is_asked_for_on_both_interfaces() -> None:
    command = ["unshare", "--map-root-user", "--net", "sh", "-ec", NETWORK, "sh", sys.executable, "-c", SEARCH]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60)
    assert done.stdout.split() == ["2", "gone"], done.stderr
