"""``kv dump`` names the secrets that it prints, and can leave them out."""

import json

import pytest

from kvnode.cli.trust.secret_entries import holds_secret
from kvnode.core.path import Path
from kvnode.testing.processes import NodeProcess


@pytest.mark.parametrize(
    ("path", "value", "is_secret"),
    [
        ("@.homekit.house", {"id": "AA", "private_key": "00ff", "phones": {}}, True),
        ("agent.notify.house.phone", {"ntfy": "https://ntfy.example/topic"}, True),
        ("agent.http.house.meter", {"headers": {"Authorization": "Bearer x"}}, True),
        ("agent.http.house.meter", {"url": "http://eva:pw@meter.example/"}, True),
        ("agent.http.house.meter", {"url": "http://meter.example/?api_key=x"}, True),
        ("mqtt.gateway.info", '{"advanced": {"network_key": [1, 2]}}', True),
        ("home.wifi.password", "words", True),
        ("agent.gpio.house.bell", {"pin": "GPIO4", "key": "left", "url": "http://host:80/a@b"}, False),
        ("agent.notify.house.phone", {"telegram": 7, "password": ""}, False),
        ("home.top_secret", True, False),
    ],
)
def test_secrets_are_told_from_ordinary_values(path, value, is_secret):
    assert holds_secret(Path.parse(path), value) == is_secret


@pytest.fixture
def node(tmp_path):
    with NodeProcess("a", tmp_path) as running:
        yield running


@pytest.mark.integration
def test_a_dump_warns_of_secrets_or_leaves_them_out(node, kv_here):
    def kv(*words):
        return kv_here(*words, "--node", node.address)

    kv("set", "shared.temp", "21")
    assert kv("dump", "shared").err == ""
    kv("set", "shared.bridge", json.dumps({"private_key": "c0ffee"}))
    whole = kv("dump", "shared")
    assert "c0ffee" in whole.out
    assert "holds secrets, such as private keys, at 1 path (shared.bridge); to share it, use --no-secrets" in whole.err
    safe = kv("dump", "shared", "--no-secrets")
    assert [json.loads(line)["path"] for line in safe.out.splitlines()] == ["shared.temp"]
    assert safe.err == "kv: left out the secrets at 1 path (shared.bridge)\n"
    assert "cannot be combined" in kv("dump", "--no-secrets", "--records").err
