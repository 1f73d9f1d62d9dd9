"""The types of an agent's connection to the tree."""

from __future__ import annotations

from kvnode.client import Change, Client, EventItem, Gap, Uptodate

WatchItem = Change | Uptodate | Gap | EventItem

Kv = Client  # the former names of the type of ``link.kv``
FullKv = Client
