"""Who is at the other end: nodes, users, newcomers with a code, and those who only say so."""

from __future__ import annotations

import errno
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import anyio
import pytest

from kvnode.codec import greeting as g
from kvnode.codec.framing import frame
from kvnode.security import codes
from kvnode.security.certificates import acceptor, dialler
from kvnode.security.greeting import Admission, Knock, Other, Stranger, accept, dial, is_invited, join, welcome
from kvnode.security.identity import Identity, IdentityError
from kvnode.security.keys import PrivateKey
from kvnode.security.statements import NODE, USER
from kvnode.security.trustset import TrustSet, add_admin, new_set
from kvnode.transport.address import Address
from kvnode.transport.connection import Connection, ConnectionClosed
from kvnode.transport.memory import MemoryTransport
from kvnode.transport.tasks import background_tasks
from kvnode.transport.tls import start_tls

pytestmark = pytest.mark.anyio

OWNER_KEY, ADMIN_KEY = PrivateKey.from_number(21), PrivateKey.from_number(22)
SECRET = bytes(range(10))


class House:
    """A cluster: identities of nodes and users, each with a folder and a copy of the set as it was at the start."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.trust = new_set(OWNER_KEY, 1)
        add_admin(self.trust, OWNER_KEY, ADMIN_KEY, "eva", 2)
        self.keys = {name: PrivateKey.from_number(30 + at) for at, name in enumerate(("attic", "cellar", "eva"))}
        for name, key in self.keys.items():
            self.trust.sign(ADMIN_KEY, USER if name == "eva" else NODE, name, {"key": key.public}, 3)

    def identity(self, name: str, trust: TrustSet | None = None) -> Identity:
        folder = self.folder / f"{name}{len(list(self.folder.iterdir()))}"
        folder.mkdir()
        held = TrustSet(self.trust.cluster)
        held.take(trust or self.trust)
        return Identity.create(folder, self.keys[name], held)


@pytest.fixture
def house(tmp_path: Path) -> House:
    return House(tmp_path)


async def nobody(knock: Knock) -> None:
    return None


@asynccontextmanager
async def listening(identity: Identity, name: str, met: list[Any], admit: Admission = nobody) -> AsyncIterator[Any]:
    """A node that greets whoever dials, and notes who it was and its first words."""
    transport, where = MemoryTransport(), Address("memory", path="a")
    listener = await transport.listen(where)

    async def handler(connection: Connection) -> None:
        first = await connection.receive()
        context = acceptor(identity.key, "test")
        try:
            other, _, payload = await accept(connection, context, identity, name, first=first, admit=admit)
        except ConnectionClosed as error:
            met.append(str(error))
            return
        met.append((other, payload))
        await connection.finish()

    async with background_tasks() as tasks:
        tasks.start_soon(listener.serve, handler)
        with anyio.fail_after(20):
            yield lambda: transport.dial(where)


async def test_nodes_know_each_other_and_bring_their_sets_together(house: House) -> None:
    cellar = house.identity("cellar")
    house.trust.sign(ADMIN_KEY, USER, "tom", {}, 10)
    attic = house.identity("attic")
    cellar.trust.sign(ADMIN_KEY, USER, "pia", {}, 11)
    met: list[Any] = []
    async with listening(attic, "attic", met) as call, call() as connection:
        other, _ = await dial(connection, dialler(cellar.key), cellar, NODE, "cellar")
        assert other == Other(attic.key.public, NODE, "attic")
        connection.queue(frame(b"hello"))
        with pytest.raises(ConnectionClosed):
            await connection.receive()
    assert met == [(Other(cellar.key.public, NODE, "cellar"), b"hello")]
    assert attic.trust.hash == cellar.trust.hash
    assert Identity.load(attic.folder).trust.names(USER) == ["eva", "pia", "tom"]  # type: ignore[union-attr]


async def test_a_node_with_a_full_disk_links_although_it_cannot_save_news(house: House, monkeypatch) -> None:
    cellar = house.identity("cellar")
    house.trust.sign(ADMIN_KEY, NODE, "attic", {"key": house.keys["attic"].public}, 10)
    attic, met = house.identity("attic"), []
    monkeypatch.setattr(cellar, "_write", Mock(side_effect=OSError(errno.ENOSPC, "No space left on device")))
    async with listening(attic, "attic", met) as call, call() as connection:
        other, _ = await dial(connection, dialler(cellar.key), cellar, NODE, "cellar")
    assert other.name == "attic"
    assert cellar.trust.hash == Identity.load(cellar.folder).trust.hash, "only what is on disk is in effect"


async def test_a_user_is_known_by_a_key_and_a_stranger_by_nothing(house: House) -> None:
    attic, met = house.identity("attic"), []
    eva = house.identity("eva")
    async with listening(attic, "attic", met) as call:
        async with call() as connection:
            await dial(connection, dialler(eva.key), eva, USER, "eva")
            connection.queue(frame(b"hello"))
            await until(met, 1)
        stranger = PrivateKey.generate()
        for count, context in ((2, dialler()), (3, dialler(stranger))):
            async with call() as connection:
                await start_tls(connection, context, server=False)
                connection.queue(frame(b"\x90"))
                await until(met, count)
    assert [other for other, _ in met] == [Other(eva.key.public, USER, "eva"), Other(None), Other(stranger.public)]


async def until(met: list[Any], count: int) -> None:
    with anyio.fail_after(20):
        while len(met) < count:  # noqa: ASYNC110  # the other side has no event for this
            await anyio.sleep(0.005)


async def test_a_removed_node_is_out_wherever_the_removal_is_known(house: House) -> None:
    cellar, attic, met = house.identity("cellar"), house.identity("attic"), []
    attic.trust.sign(ADMIN_KEY, NODE, "cellar", None, 20)
    async with listening(attic, "attic", met) as call, call() as connection:
        with suppress(ConnectionClosed):
            await dial(connection, dialler(cellar.key), cellar, NODE, "cellar")
        connection.close()
        await until(met, 1)
    assert met == ["closed by the other side"] or not met[0][0].is_node
    async with listening(cellar, "cellar", met) as call, call() as connection:
        with pytest.raises(Stranger, match="not a node of this cluster"):
            await dial(connection, dialler(attic.key), attic, NODE, "attic")


class Command:
    """Who holds the code and the admin's key, and waits."""

    def __init__(self, house: House) -> None:
        self.trust = house.trust
        self.secret = SECRET

    async def admit(self, knock: Knock) -> g.Welcome | None:
        if not is_invited(self.secret, knock, self.trust):
            return None
        self.trust.sign(ADMIN_KEY, NODE, knock.name, {"key": knock.dialler}, 50)
        return welcome(self.secret, knock, self.trust)


async def test_a_code_lets_a_newcomer_in(house: House) -> None:
    command, shed = Command(house), PrivateKey.generate()
    async with listening(house.identity("attic"), "attic", []) as call, call() as connection:
        with pytest.raises(Stranger, match="still waiting"):
            await join(connection, dialler(shed), shed.public, SECRET, "shed")
    async with listening(house.identity("attic"), "attic", [], command.admit) as call:
        async with call() as connection:
            with pytest.raises(Stranger, match="does not know this code"):
                await join(connection, dialler(shed), shed.public, bytes(10), "shed")
        async with call() as connection:
            trust = await join(connection, dialler(shed), shed.public, SECRET, "shed")
    assert trust.whose(shed.public) == (NODE, "shed")


async def test_who_stands_in_between_gets_nothing(house: House, tmp_path: Path) -> None:
    """A relay with a key of its own, and a node that makes up a set."""
    command, shed, relay = Command(house), PrivateKey.generate(), PrivateKey.from_number(77)
    knocks: list[Knock] = []

    async def pass_on(knock: Knock) -> g.Welcome | None:
        knocks.append(knock)
        forged = Knock(house.keys["attic"].public, relay.public, knock.name, knock.proof, "")
        assert await command.admit(forged) is None
        return welcome(bytes(10), knock, house.trust)

    (tmp_path / "relay").mkdir()
    evil = Identity.create(tmp_path / "relay", relay, house.identity("attic").trust)
    async with listening(evil, "attic", [], pass_on) as call, call() as connection:
        with pytest.raises(Stranger, match="not come from the code's issuer"):
            await join(connection, dialler(shed), shed.public, SECRET, "shed")
    assert len(knocks) == 1
    assert house.trust.whose(shed.public) is None


def test_files_are_whole_or_the_host_joins_again(house: House) -> None:
    made = house.identity("attic")
    assert (made.folder / "key.pem").stat().st_mode & 0o077 == 0
    again = Identity.load(made.folder)
    assert again is not None
    assert (again.trust.hash, again.key.id) == (made.trust.hash, made.key.id)
    data = (made.folder / "trust").read_bytes()
    (made.folder / "trust").write_bytes(data[:-40])
    with pytest.raises(IdentityError, match="join the cluster again"):
        Identity.load(made.folder)
    (made.folder / "trust").unlink()
    with pytest.raises(IdentityError, match="missing"):
        Identity.load(made.folder)
    (made.folder / "key.pem").unlink()
    assert Identity.load(made.folder) is None


def test_codes_forgive_what_people_do_and_notice_slips() -> None:
    text = codes.written(SECRET)
    assert len(text.replace("-", "")) == 18
    for typed in (text.lower(), text.replace("-", " "), text.replace("0", "O").replace("1", "l"), f" {text}\n"):
        assert codes.read(typed) == SECRET
    plain = text.replace("-", "")
    missed = 0
    for at, character in enumerate(plain):
        for other in codes.ALPHABET:
            if other != character:
                try:
                    codes.read(plain[:at] + other + plain[at + 1 :])
                    missed += 1
                except codes.CodeError as error:
                    assert plain[:6] not in str(error)
    assert missed <= 3, "one slip in a thousand"
    with pytest.raises(codes.CodeError, match="18 letters and digits, but this one has 17"):
        codes.read(plain[:-1])
    assert codes.read(codes.written(bytes(16)), codes.RECOVERY_BYTES) == bytes(16)


async def test_a_node_links_to_one_that_learns_of_it_in_the_greeting(house: House) -> None:
    attic, met = house.identity("attic"), []
    house.keys["shed"] = PrivateKey.generate()
    house.trust.sign(ADMIN_KEY, NODE, "shed", {"key": house.keys["shed"].public}, 10)
    shed = house.identity("shed")
    async with listening(attic, "attic", met) as call, call() as connection:
        await dial(connection, dialler(shed.key), shed, NODE, "shed")
        connection.queue(frame(b"hello"))
        await until(met, 1)
    assert met == [(Other(shed.key.public, NODE, "shed"), b"hello")]
