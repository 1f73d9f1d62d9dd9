"""A lazy write as a node has stored it, and a receipt as a node has sent it. Both must stay readable."""

from kvnode.codec import peer
from kvnode.core.entry import decode_record, encode_record
from kvnode.core.messages import Receipt

RECORD = bytes.fromhex(
    "9195b661747469637e373263373163663134316235346635340280c42f9a92a4686f6d65a474656d70cf01a2afe310b3000000"
    "cb4035800000000000aa6d7174742f686f757365c0c0c0c0c3c400"
)
RECEIPT = bytes.fromhex("9207921281a761747469637e31920103")


def test_a_stored_lazy_write():
    (version,) = versions = decode_record(RECORD)
    assert (version.is_lazy, version.tick) == (True, 2)
    assert encode_record(versions) == RECORD


def test_a_receipt():
    assert peer.decode(RECEIPT) == peer.Framed(7, Receipt({"attic~1": (1, 3)}))
