"""The link layer in virtual time."""

from __future__ import annotations

import hmac
import zlib
from pathlib import Path

import pytest
from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes
from hypothesis import given
from hypothesis import strategies as st

from kvsat.wire.frames import END, HELLO, MAX_TEXT, Splitter, escape, unescape
from kvsat.wire.half_duplex import Bus, HalfDuplexLink, Primary, Secondary
from kvsat.wire.link import DOWN, TEXT, UP, Link
from kvsat.wire.seal import Hmac, Seal
from tests.serial.virtual_line import KEY, Line, User

A, B, C = b"a" * 16, b"b" * 16, b"c" * 16


def shuttle(a: Link, b: Link, now: int = 0) -> list[bytes]:
    """Exchange frames until both ends are silent, and return those of `a`."""
    sent = []
    while any(frames := (a.output(now), b.output(now))):
        sent.append(frames[0])
        b.feed(frames[0], now)
        a.feed(frames[1], now)
    return sent


def connected(**options) -> tuple[Link, Link]:
    a, b = Link(A, 0, **options), Link(B, 0, **options)
    shuttle(a, b)
    assert a.events() == b.events() == [(UP, b"")]
    assert a.leads != b.leads
    return a, b


def survives_faults(seed: int) -> None:
    kind, key, baud = (Link, HalfDuplexLink)[seed % 2], (None, KEY)[seed // 2 % 2], (9600, 115200, 921600)[seed % 3]

    def start(run: str) -> User:
        return User(kind(f"{seed} {run}".encode().ljust(16), baud, key=key, window=(8, 8, 8, 3, 1)[seed % 5]), 300, 40)

    users = [start("a"), start("b")]
    line = Line([user.link for user in users], baud, 1e-3 if seed % 7 == 0 else 1e-4, seed, kind.half_duplex)
    for step in range(8):
        line.run(int(line.random() * 1500), *users)
        fault, end = line.random(), int(line.random() * 2)
        line.cut = fault < 0.3
        if fault > 0.7:
            users[end] = start(str(step))
            line.ends[end] = users[end].link
        else:
            line.ends[end].feed(bytes(int(line.random() * 256) for _ in range(100)), line.now)
    line.cut = False
    while [user.received for user in users] != [300, 300]:
        assert line.now < 1_000_000, f"seed {seed} is stuck"
        line.run(1000, *users)


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(12))
def test_messages_arrive_once_and_in_order_despite_noise_cuts_and_restarts(seed: int) -> None:
    survives_faults(seed)


@pytest.mark.proof
@pytest.mark.timeout(1200)
def test_many_more_faulty_lines() -> None:
    for seed in range(12, 600):
        survives_faults(seed)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("kind", "key", "bit_errors", "share", "delay_ms"),
    [
        (Link, None, 0, 0.9, 50),
        (Link, KEY, 0, 0.88, 50),
        (Link, None, 1e-4, 0.7, 100),
        (HalfDuplexLink, None, 0, 0.8, 50),
    ],
)
def test_bulk_fills_the_line_and_live_messages_overtake_it(kind, key, bit_errors, share, delay_ms) -> None:
    a, b = User(kind(A, 115200, key=key), 0, 2000), User(kind(B, 115200, key=key), 0, 2000)
    line = Line([a.link, b.link], 115200, bit_errors, two_wire=kind.half_duplex)
    line.run(2000, a, b)
    a.count, line.collisions = 1000, 0
    for _ in range(100):
        a.live(line.now)
        line.run(200, a, b)
    assert b.received * 2000 / (20 * 11520) >= share
    assert sorted(b.delays)[94] < delay_ms
    assert (a.link.repeated > 0) == (a.link.session.sender.payload_size < 230) == (bit_errors > 0)
    assert not line.collisions


def test_an_idle_line_is_silent() -> None:
    a, b = connected()
    shuttle(a, b, 100)
    assert shuttle(a, b, 1_000_000) == []


def test_stations_share_a_bus_without_collisions_and_one_may_be_missing_or_restart() -> None:
    hosts = [User(Primary(bytes([n]) * 16, 115200, n, KEY), 20) for n in (1, 2, 3)]
    boards = [User(Secondary(bytes([n]) * 17, 115200, n, KEY), 20) for n in (1, 3)]
    line = Line([Bus([host.link for host in hosts]), *(board.link for board in boards)], 115200, 1e-4, two_wire=True)
    line.run(2000, *hosts, *boards)
    boards[0] = User(Secondary(C, 115200, 1, KEY), 20)
    line.ends[1] = boards[0].link
    line.run(20_000, *hosts, *boards)
    assert [user.received for user in hosts + boards] == [20, 0, 20, 20, 20]
    assert [host.sessions for host in hosts] == [2, 0, 1]
    assert not line.collisions


@pytest.mark.parametrize(
    ("own", "other", "problem"),
    [
        (None, Link(B, 0, key=KEY), "sealed"),
        (KEY, Link(B, 0), "unsealed"),
        (KEY, Link(B, 0, key=C), "key"),
        (None, HalfDuplexLink(B, 0), "duplex"),
        (None, Link(A, 0), "echo"),
    ],
)
def test_mismatched_ends_get_no_session_and_know_why(own: bytes | None, other: Link, problem: str) -> None:
    link = Link(A, 0, key=own)
    shuttle(link, other, 1000)
    assert (link.session, other.session, link.problem) == (None, None, problem)


def test_replayed_and_reflected_frames_change_nothing() -> None:
    a, b = Link(A, 0, key=KEY), Link(B, 0, key=KEY)
    recorded = shuttle(a, b)
    a.send(0, b"open the door")
    recorded += [*shuttle(a, b), a.close(0)]
    b.feed(recorded[-1], 0)
    assert b.events() == [(UP, b""), (0, b"open the door"), (DOWN, b"closed by the other side")]
    assert b"door" not in b"".join(recorded)
    recorded += shuttle(a, b)
    for _ in range(300):  # until the numbers in the header repeat
        a.send(0, b"x")
        recorded += shuttle(a, b)
    a.events(), b.events()
    for frame in recorded:
        a.feed(frame, 0)
        b.feed(frame, 0)
        shuttle(a, b)
    a.send(0, b"still here")
    shuttle(a, b)
    assert (a.events(), b.events()) == ([], [(0, b"still here")])


@pytest.mark.parametrize("key", [None, KEY])
def test_every_flipped_bit_is_noticed(key: bytes | None) -> None:
    a, b = connected(key=key)
    a.send(1, b"value")
    frame, received = unescape(a.output(0).strip(END)), b.received
    for bit in range(8 * len(frame)):
        b.feed(escape((int.from_bytes(frame) ^ 1 << bit).to_bytes(len(frame))), 0)
    assert b.received == received
    b.feed(escape(frame), 0)
    assert b.events()[-1] == (1, b"value")


@given(st.binary(min_size=16, max_size=100), st.integers(0, 2**62), st.binary(max_size=240))
def test_the_seal_is_standard_aes_ctr_and_hmac(key: bytes, number: int, payload: bytes) -> None:
    seal = Seal(A, Hmac(key))
    aes = algorithms.AES(hmac.digest(key, b"kvsat cipher" + A, "sha256")[:16])
    assert seal.crypt(number, payload) == Cipher(aes, modes.CTR((number << 64).to_bytes(16))).encryptor().update(
        payload
    )
    signed = number.to_bytes(8) + (7).to_bytes(8) + payload
    assert (
        seal.tag(number, 7, payload) == hmac.digest(hmac.digest(key, b"kvsat mac" + A, "sha256"), signed, "sha256")[:8]
    )


def test_queue_and_messages_are_bounded() -> None:
    a, b = connected(max_message=500, max_queued=1001)
    assert [a.send(0, bytes(size)) for size in (500, 501, 1)] == [True, True, False]
    shuttle(a, b)
    assert b.events() == [(0, bytes(500)), (DOWN, b"the other side sent a message that is too long"), (UP, b"")]


def test_a_paused_end_gets_its_messages_later() -> None:
    a, b = connected()
    b.paused = True
    a.send(0, bytes(3000))
    shuttle(a, b)
    assert b.events() == []
    b.paused = False
    shuttle(a, b, 10_000)
    assert b.events() == [(0, bytes(3000))]


def test_text_between_frames_is_passed_on() -> None:
    a, b = connected()
    a.send(0, b"\x03\xc0\xdb")
    frame = a.output(0)
    assert b"\x03" not in frame
    for byte in "21 °C\r\n".encode() + frame + b"\x80\x81\n>>> ":
        b.feed(bytes([byte]), 0)
    b.feed(b"", 100)
    assert b.events() == [(TEXT, "21 °C".encode()), (0, b"\x03\xc0\xdb"), (TEXT, b">>>")]
    assert b.damaged == 1


def test_endless_text_is_cut_between_characters() -> None:
    lines = Splitter().feed("€".encode() * 1000 + b"\n")
    assert "".join(line.decode() for line in lines) == "€" * 1000
    assert max(map(len, lines)) <= MAX_TEXT + 3


@given(st.binary(max_size=1500), st.binary(max_size=30))
def test_garbage_and_malformed_greetings_do_not_disturb_a_session(garbage: bytes, fields: bytes) -> None:
    a, b = connected()
    hello = bytes([HELLO, 0, 0, 0, 0, 0, 1, 0]) + fields
    b.feed(escape(hello + zlib.crc32(hello).to_bytes(4, "little")) + garbage, 0)
    a.send(0, b"after")
    shuttle(a, b)
    assert [event for event in b.events() if event[0] != TEXT] == [(0, b"after")]


def vectors() -> str:
    lines = []
    for label, key in (("plain", None), ("sealed", KEY)):
        a, b = Link(A, 0, key=key), Link(B, 0, key=key)
        b.feed(hello := a.output(0), 0)
        a.feed(welcome := b.output(0), 0)
        a.send(1, b"hello")
        frames = {"hello": hello, "welcome": welcome, "data 0": a.output(0), "data 1": a.output(0)}
        lines += [f"{label} {name}\n  {unescape(frame.strip(END)).hex()}" for name, frame in frames.items()]
    return "\n".join(lines)


def test_the_published_vectors_hold() -> None:
    assert vectors() in (Path(__file__).parents[2] / "docs/reference/serial-link.md").read_text(encoding="utf-8")
