"""The type of what an agent receives when it watches the tree."""

from __future__ import annotations

from kvnode.client import Change, EventItem, Gap, Uptodate

WatchItem = Change | Uptodate | Gap | EventItem
