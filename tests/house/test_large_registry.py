"""A registry of Home Assistant that exceeds the limit."""

from __future__ import annotations

from pathlib import Path

import pytest

from kvagents.rules.home_assistant.storage import MAX_BYTES
from kvhouse.importing.source import _stored
from kvnode.cli.errors import CliError


def test_it_is_called_too_large(tmp_path: Path) -> None:
    (tmp_path / ".storage").mkdir()
    with (tmp_path / ".storage/core.entity_registry").open("wb") as file:
        file.truncate(10 * MAX_BYTES)
    with pytest.raises(CliError, match="it is too large; the limit is 64 MiB"):
        _stored(tmp_path, "core.entity_registry", "entities")
