"""A compiled house: its entries with their places in the files, and its hosts."""

from __future__ import annotations

from dataclasses import dataclass, field
from pathlib import Path as FilePath
from typing import Any, NamedTuple

from kvhouse.files.errors import Where
from kvhouse.files.folder import Item
from kvnode.core.path import Path


class Origin(NamedTuple):
    """The item that an entry comes from. For a value, `binding` is the key that holds the entry's attributes."""

    item: Item
    binding: str | None = None


@dataclass
class Host:
    """The command-line options of a host's servers, by name, and of its agents, by root."""

    name: str
    servers: dict[str, Item] = field(default_factory=dict)
    agents: dict[Path, Item | None] = field(default_factory=dict)
    may_lead: bool = True

    @property
    def has_peer(self) -> bool:
        """True if the host joins a cluster, rather than founding one."""
        return self._has_node_option("peer")

    @property
    def has_view(self) -> bool:
        """True if the host holds only a part of the tree."""
        return self._has_node_option("view")

    @property
    def view(self) -> list[str]:
        """The patterns of the view that the files give its node. Empty for the whole tree."""
        if not self.has_view:
            return []
        given = self.servers["node"].value["view"]
        return [str(text) for text in given] if isinstance(given, list) else [str(given)]

    @property
    def is_distant(self) -> bool:
        """True if it would not take over the house's rules within seconds when it is cut off."""
        return self.is_remote or not self.may_lead

    @property
    def is_remote(self) -> bool:
        """True if the rest of the house should not depend on the line to this host."""
        return self.has_view or self._has_node_option("metered")

    def _has_node_option(self, key: str) -> bool:
        node = self.servers.get("node")
        return node is not None and bool((node.value or {}).get(key))


@dataclass
class House:
    """A compiled house. `values` are the paths that its section of that name lists."""

    entries: dict[Path, Any] = field(default_factory=dict)
    origins: dict[Path, Origin] = field(default_factory=dict)
    values: dict[Path, Item] = field(default_factory=dict)
    agents: dict[Path, Where] = field(default_factory=dict)
    hosts: dict[str, Host] = field(default_factory=dict)
    address: str = ""
    zone: str = ""
    backup: str | bool = True
    """The folder of the nightly backups, True for the usual one, or False for none."""
    missing: set[Path] = field(default_factory=set)
    """Those of the `values` that are gone. Rules may name them, and have an error while they do."""
    reworded: dict[Path, dict[str, Any]] = field(default_factory=dict)
    """The attributes of each entry that were typed as texts, with the booleans and numbers that they stand for."""
    outside_views: dict[tuple[Path, str], list[Path]] = field(default_factory=dict)
    """The paths that keep a rule or group off the host with its sensors, because that host's view lacks them."""
    folder: FilePath = field(default=FilePath(), compare=False)
    texts: dict[str, str] = field(default_factory=dict, compare=False, repr=False)
    """The text of each file in the `folder`, by its name."""

    def place_of(self, path: Path, key: str | None = None) -> Where | None:
        """Return the place of an entry's key, or of the nearest entry above it. None if it is not from the files."""
        for size in range(len(path), 0, -1):
            if (origin := self.origins.get(Path(path[:size]))) is not None:
                key = key if key is not None or size == len(path) else str(path[size])
                where = origin.item.place_of(origin.binding, key)
                is_named = key is None or where.key.endswith(f": {key}")
                return where if is_named else where._replace(key=f"{where.key}: {key}")
        return self.agents.get(Path(path[:3]))
