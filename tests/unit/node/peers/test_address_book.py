"""The members' addresses beside a node's keys."""

from __future__ import annotations

from pathlib import Path
from types import SimpleNamespace

import pytest

from kvnode.core.ticks import incarnation
from kvnode.node.membership import Membership
from kvnode.node.peers.address_book import AddressBook
from kvnode.transport.address import parse_address
from tests.harness.inprocess import TestNode

pytestmark = pytest.mark.anyio

FIXTURE = Path(__file__).parents[3] / "fixtures/members-1"


def book_of(node: TestNode, folder: Path, trusted: tuple[str, ...] = ("cellar", "garage")) -> AddressBook:
    identity = SimpleNamespace(folder=folder, trust=SimpleNamespace(names=lambda kind: trusted))
    return AddressBook(node.driver, Membership(folder, node.name, identity), loopback=True)


async def test_the_first_format_is_read() -> None:
    book = book_of(TestNode("attic"), FIXTURE)
    assert book.forgotten() == ["cellar", "garage"]
    assert book.addresses() == {"cellar": (parse_address("127.0.0.1:1"),)}


async def test_removed_and_retired_members_do_not_count() -> None:
    node = TestNode("attic")
    node.replica.known.add(incarnation("garage", 1), 1)
    assert book_of(node, FIXTURE, trusted=("garage",)).forgotten() == []


@pytest.mark.parametrize("content", [b"", b"\xff", b"[]", b'{"cellar": ["host:port"]}'])
async def test_a_damaged_file_is_named(tmp_path: Path, caplog: pytest.LogCaptureFixture, content: bytes) -> None:
    (tmp_path / "members").write_bytes(content)
    assert book_of(TestNode("attic"), tmp_path).addresses() == {}
    assert f"{tmp_path / 'members'} is unreadable" in caplog.text
