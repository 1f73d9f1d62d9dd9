"""An idle device learns at once that its connection is gone. The test runs this file in a network of its own."""

from __future__ import annotations

import socket
import subprocess
import sys
from ipaddress import IPv4Address

import pytest

from kvhouse.address.connections import established, tickle

ADDRESS = IPv4Address("127.0.0.10")
TCP_REPAIR = 19
"""With this option, a socket closes without a word, as that of a dead host does."""


@pytest.mark.slow
@pytest.mark.needs("unshare", "ip")
def test_a_tickle_resets_only_a_dead_connection():
    subprocess.run(["unshare", "--net", sys.executable, "-m", __name__], check=True)


def main() -> None:
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    with socket.create_server(("0.0.0.0", 1883)) as server:  # only loopback exists here
        orphan, living = (socket.create_connection((str(ADDRESS), 1883), 30) for _ in range(2))
        dead, served = (server.accept()[0] for _ in range(2))
        connections = established(ADDRESS)
        assert {port for *_, port in connections} == {orphan.getsockname()[1], living.getsockname()[1]}
        dead.setsockopt(socket.IPPROTO_TCP, TCP_REPAIR, 1)
        dead.close()
        tickle(ADDRESS, connections)
        with pytest.raises(ConnectionResetError):
            orphan.recv(1)
        served.sendall(b"x")
        assert living.recv(1) == b"x"


if __name__ == "__main__":
    main()
