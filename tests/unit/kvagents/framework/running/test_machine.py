"""What is on the machine and never in the tree: the folder and the secrets."""

from __future__ import annotations

from pathlib import Path

import pytest

from kvagents.framework.errors import Failed
from kvagents.framework.machine import Machine, default_data


def test_secrets_are_found_by_host(tmp_path: Path):
    machine = Machine(tmp_path)
    assert machine.secret("gw") == {}
    file = tmp_path / "secrets.yaml"
    file.write_bytes("\ufeff10.0.0.5:502: {password: hüt ter}\r\n".encode())
    file.chmod(0o600)
    assert machine.secret("10.0.0.5:502") == {"password": "hüt ter"}
    assert machine.secret("gw") == {}


@pytest.mark.parametrize(
    ("text", "mode", "expected"),
    [
        (b"gw: {password: geheim}", 0o644, "others can read"),
        (b"gw: {password: geheim", 0o600, "not valid YAML"),
        (b"gw: geheim", 0o600, "expected a map below 'gw'"),
        (b"- geheim", 0o600, "expected a map of hosts"),
        (b"gw: \xff\xfe geheim", 0o600, "not UTF-8"),
        (None, 0, "does not exist"),
    ],
)
def test_what_is_wrong_is_told_without_the_secret(tmp_path: Path, text: bytes | None, mode: int, expected: str):
    file = tmp_path / "mine.yaml"
    if text is not None:
        file.write_bytes(text)
        file.chmod(mode)
    with pytest.raises(Failed, match=expected) as caught:
        Machine(tmp_path, file).secret("gw")
    assert "geheim" not in str(caught.value)


def test_the_folder_is_the_services_or_the_users():
    assert default_data("knx", "house", {"STATE_DIRECTORY": "/var/lib/x"}) == Path("/var/lib/x")
    assert default_data("knx", "house", {"XDG_STATE_HOME": "/s"}) == Path("/s/kvagents/knx-house")
    assert default_data("knx", "house", {"HOME": "/h"}) == Path("/h/.local/state/kvagents/knx-house")
