"""The trust set: who may say what, and copies that meet in any order."""

from __future__ import annotations

import random

import msgspec
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from kvnode.security.keys import PrivateKey
from kvnode.security.statements import ADMIN, LOGIN, NODE, USER, Statement, StatementError, decode_all, encode_all
from kvnode.security.trustset import TrustSet, add_admin, new_set
from tests.unit.security.histories import QuickKey, run

OWNER_KEY, EVA, TOM = (PrivateKey.from_number(number) for number in (11, 12, 13))


def cluster() -> TrustSet:
    trust = new_set(OWNER_KEY, 1)
    add_admin(trust, OWNER_KEY, EVA, "eva@attic", 2)
    return trust


@pytest.mark.slow
@pytest.mark.parametrize("block", range(10))
def test_random_histories_agree_and_no_removed_name_comes_back(block: int):
    for seed in range(50 * block, 50 * (block + 1)):
        run(seed)


def test_a_removal_wins_against_a_late_edit_that_did_not_know_of_it():
    attic = cluster()
    attic.sign(EVA, NODE, "shed", {"key": b"k"}, 10)
    add_admin(attic, OWNER_KEY, TOM, "tom@cellar", 11)
    cellar = TrustSet(attic.cluster)
    cellar.take(attic)
    attic.sign(EVA, NODE, "shed", None, 20)
    cellar.sign(TOM, NODE, "shed", {"key": b"other"}, 1_000_000)
    attic.take(cellar)
    cellar.take(attic)
    assert attic.hash == cellar.hash
    assert attic.value(NODE, "shed") is None
    cellar.sign(TOM, NODE, "shed", {"key": b"new"}, 30)
    assert cellar.value(NODE, "shed") == {"key": b"new"}, "who knows of the removal may admit it again"


def test_the_copy_for_a_new_host_has_everything_but_the_logins():
    trust = cluster()
    trust.sign(EVA, NODE, "shed", {"key": b"k"}, 10)
    trust.sign(EVA, USER, "tom", {}, 11)
    without_logins = trust.hash
    trust.sign(EVA, LOGIN, "tom", {"hash": b"secret"}, 12)
    assert trust.copy(without=LOGIN).hash == without_logins
    assert trust.copy().hash == trust.hash != without_logins


def test_who_may_say_what():
    trust = cluster()
    with pytest.raises(StatementError, match="only the owner signs 'admin'"):
        trust.sign(EVA, ADMIN, TOM.id.hex(), {"key": TOM.public}, 5)
    with pytest.raises(StatementError, match="the signer is unknown"):
        trust.sign(TOM, USER, "tom", {}, 5)
    with pytest.raises(StatementError, match="only an admin signs 'user'"):
        trust.sign(OWNER_KEY, USER, "tom", {}, 5)
    assert "another cluster" in trust.take(new_set(TOM, 1)).refused[0][1]
    made = trust.sign(EVA, USER, "eva", {"operator": True}, 6)
    forged = Statement(made.signer, made.body, bytes(len(made.signature)))
    assert TrustSet(trust.cluster).take([forged]).refused
    copy = TrustSet(trust.cluster)
    copy.take([statement for statement in trust if statement.said.kind != USER])
    assert "signature is wrong" in copy.take([forged]).refused[0][1]
    with pytest.raises(StatementError, match="too long"):
        trust.sign(EVA, USER, "x" * 300, {}, 7)


def test_a_removed_admin_is_out_for_good_and_its_removals_stay():
    trust = cluster()
    add_admin(trust, OWNER_KEY, TOM, "tom", 3)
    for name in ("a", "b"):
        trust.sign(TOM, NODE, name, {"key": b"k"}, 10)
    trust.sign(EVA, NODE, "c", {"key": b"k"}, 10)
    trust.sign(TOM, NODE, "c", None, 11)
    trust.sign(OWNER_KEY, ADMIN, TOM.id.hex(), None, 12)
    assert trust.names(NODE) == []
    assert list(trust.admins()) == [EVA.id]
    add_admin(trust, OWNER_KEY, TOM, "tom", 1_000)
    trust.sign(TOM, NODE, "d", {"key": b"k"}, 1_001)
    assert trust.value(NODE, "d") is None
    trust.sign(EVA, NODE, "c", {"key": b"k"}, 13)
    assert trust.names(NODE) == ["c"]
    fresh = TrustSet(trust.cluster)
    assert fresh.take(reversed(list(trust))).refused == ()
    assert fresh.hash == trust.hash


def test_what_somebody_needs_to_be_known_is_a_chain():
    trust = cluster()
    trust.sign(EVA, NODE, "attic", {"key": b"k"}, 10)
    trust.sign(EVA, NODE, "cellar", {"key": b"k"}, 10)
    chain = trust.chain(NODE, "attic")
    assert [statement.said.kind for statement in chain] == ["owner", "admin", "node"]
    stranger = TrustSet(trust.cluster)
    stranger.take(decode_all(encode_all(chain)))
    assert stranger.names(NODE) == ["attic"]
    assert trust.chain(NODE, "nobody") == []


def test_of_a_flood_all_copies_keep_the_same():
    trust = cluster()
    small = TrustSet(trust.cluster, max_names=3)
    for number in range(6):
        trust.sign(EVA, NODE, f"n{number}", {}, 10 + number)
    sent = list(trust)
    random.Random(1).shuffle(sent)
    small.take(sent)
    again = TrustSet(trust.cluster, max_names=3)
    for statement in sent[::-1] * 3:
        again.take([statement])
    assert small.hash == again.hash
    assert len(small.names(NODE)) == 3
    with pytest.raises(StatementError, match="limit"):
        small.sign(EVA, NODE, "more", {}, 100)


@settings(derandomize=True)
@given(st.binary(max_size=200))
def test_bytes_of_strangers_raise_nothing_else(data: bytes):
    trust = TrustSet(QuickKey("owner").id)
    for found in (Statement(data[:16], data, b""), Statement(trust.cluster, msgspec.msgpack.encode([data] * 6), b"")):
        assert len(trust.take([found]).refused) == 1
    with pytest.raises(StatementError):
        raise StatementError(str(decode_all(data)))


def test_a_stolen_key_cannot_use_up_the_numbers_of_a_name():
    trust = cluster()
    trust.sign(EVA, NODE, "shed", {"key": b"thief"}, 2**64 - 1)
    trust.sign(EVA, NODE, "shed", None, 2**64 - 1)
    add_admin(trust, OWNER_KEY, TOM, "tom@cellar", 11)
    trust.sign(OWNER_KEY, ADMIN, EVA.id.hex(), None, 12)
    trust.sign(TOM, NODE, "shed", {"key": b"k"}, 13)
    assert trust.value(NODE, "shed") == {"key": b"k"}
    trust.sign(TOM, NODE, "shed", None, 14)
    assert trust.withdrawn(NODE) == {"shed": {"key": b"k"}}
