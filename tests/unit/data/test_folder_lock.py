"""The lock that makes commands take turns."""

from pathlib import Path

import pytest

from kvnode.data.system import folder_lock
from kvnode.data.system.folder_lock import FolderLock

pytestmark = pytest.mark.anyio


async def test_a_locked_folder_is_named_after_the_wait(tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr(folder_lock, "WAIT_S", 0)
    async with FolderLock(tmp_path):
        with pytest.raises(TimeoutError, match="locked by another command") as caught:
            await FolderLock(tmp_path).acquire()
    assert caught.value.filename == tmp_path
    async with FolderLock(tmp_path):
        assert not list(tmp_path.iterdir())  # noqa: ASYNC240  # nothing else runs
