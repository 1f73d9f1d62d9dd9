"""Keys that were entered on the page."""

from __future__ import annotations

import base64
import shutil
from pathlib import Path

from kvagents.esphome.keys import key_of
from kvagents.framework import Machine

FIXTURE = Path(__file__).parents[2] / "fixtures/house-entries/entered-keys.json"
ENTERED, REPLACED, NEWER = (base64.b64encode(letter * 32).decode() for letter in (b"e", b"r", b"n"))


def test_stored_keys_count_until_the_secrets_have_another(tmp_path: Path) -> None:
    shutil.copy(FIXTURE, tmp_path)
    machine, secrets = Machine(tmp_path), tmp_path / "secrets.yaml"
    secrets.touch(0o600)
    secrets.write_text(f"cellar: {{key: {REPLACED}}}\nshed: {{key: {REPLACED}}}\n")
    assert [key_of(machine, board) for board in ("porch", "cellar", "shed")] == [ENTERED, ENTERED, ""]
    secrets.write_text(f"cellar: {{key: {NEWER}}}\n")
    assert key_of(machine, "cellar") == NEWER
