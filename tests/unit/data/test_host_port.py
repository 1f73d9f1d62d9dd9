"""Parsing and formatting HOST:PORT."""

import pytest

from kvnode.data.text.host_port import join_host, split_host


@pytest.mark.parametrize("host", ["meter.lan", "192.0.2.1", "::1", "fe80::1%eth0"])
def test_round_trip(host: str):
    text = join_host(host, 65535)
    assert split_host(text) == (host, 65535)
    assert split_host(text.removesuffix(":65535"), 502) == (host, 502)


@pytest.mark.parametrize("text", ["", ":1", "a:", "a:0", "a:65536", "a:٣", "::1", "[::1", "[::1]5", "a b", "http://a"])
def test_invalid_addresses(text: str):
    with pytest.raises(ValueError, match="expected HOST, "):
        split_host(text, 502)


def test_the_port_is_required_without_a_default():
    with pytest.raises(ValueError, match="expected HOST:PORT"):
        split_host("a")
