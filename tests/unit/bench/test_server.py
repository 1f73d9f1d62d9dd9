"""The benchmark finds the servers that it compares with."""

from __future__ import annotations

from pathlib import Path

import pytest

from bench import server


@pytest.mark.parametrize("folder", ["usr/bin", "usr/sbin"])
def test_an_unpacked_program_is_preferred(folder: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(server, "DEBIAN_13", tmp_path)
    unpacked = tmp_path / folder / "sh"
    assert server.program("sh", "dash") != str(unpacked)
    unpacked.parent.mkdir(parents=True)
    unpacked.touch(0o755)
    assert server.program("sh", "dash") == str(unpacked)
