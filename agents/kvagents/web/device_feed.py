"""A feed with a row for each device, so that pages need not work them out from points."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

import msgspec

from kvagents.web.descriptions import device_row, lone_device
from kvagents.web.feeds import MAX_ROWS, Feed, Scope, stream_row
from kvagents.web.index import Index
from kvagents.web.problem import Problem
from kvnode.client import Client, Uptodate
from kvnode.core.path import Path
from kvnode.model.device_model import Device
from kvnode.model.with_groups import WithGroups


class DeviceFeed(Feed):
    """All devices of the index, or the one that the scope's path is or belongs to."""

    def __init__(self, scope: Scope, index: Index) -> None:
        super().__init__(scope)
        self._index: Final = index
        self._sent: Mapping[Path, Device] = {}
        self._is_due = False

    async def follow(self, kv: Client) -> None:
        """Follow the index until cancelled. Raises Problem."""
        with self._index.used(on_devices=self._on_devices):
            await self._index.loaded()
            if len(self._devices()) > MAX_ROWS:
                raise Problem("too_many", f"the house has more than {MAX_ROWS} devices")
            self._is_due = True
            self.take(Uptodate())
            raise await self._index.failure()

    def _on_devices(self) -> None:
        self._is_due = True
        self._changed.set()

    def _devices(self) -> Mapping[Path, Device]:
        index, path = self._index, self.scope.path
        if not path:
            if not self.scope.others:
                return index.devices
            return index.outline.applied_to(WithGroups(index.points).devices(self.scope.others))
        device = index.devices.owner(path) or index.devices.get(path) or lone_device(index.points, path)
        return {} if device is None else {device.path: device}

    def _next_batch(self) -> dict[str, bytes]:
        if not self._is_due:
            return {}
        self._is_due = False
        before, self._sent = self._sent, self._devices()
        batch = {str(path): stream_row(str(path), None) for path in before if path not in self._sent}
        for text in batch:
            del self.rows[text]
        for path, device in self._sent.items():
            if device != before.get(path):
                batch[str(path)] = self.rows[str(path)] = msgspec.json.encode(device_row(device))
        return batch
