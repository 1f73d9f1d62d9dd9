"""``kv node install --secure`` and ``--join``: the node has its key before it first starts, so it is never open."""

from __future__ import annotations

import platform
from typing import TYPE_CHECKING, NamedTuple

from kvnode.cli.admin import administering, create_admin
from kvnode.cli.console import Console
from kvnode.cli.errors import CliError, Exit, complain, usage
from kvnode.cli.key_files import admin_folder
from kvnode.cli.rows import check_names

if TYPE_CHECKING:
    from kvnode.node.config.model import NodeConfig


class Securing(NamedTuple):
    """The options of ``kv node install`` that concern keys."""

    secure: bool
    invite: tuple[str, ...]
    yes: bool
    join: str | None

    @property
    def is_wanted(self) -> bool:
        """True if the node gets a key."""
        return self.secure or self.join is not None

    def check(self, config: NodeConfig, *, start: bool) -> None:
        """Raise CliError if the options conflict."""
        check_names(self.invite)
        if self.secure and self.join is not None:
            raise usage("--secure starts a cluster and --join joins one: choose one of them")
        if self.invite and not (self.secure and start):
            raise usage("--invite needs --secure and a started node; use kv cluster invite later")
        if config.name in self.invite:
            raise usage(f"--invite: {config.name} is this node; name the other hosts")
        if self.join is not None and not config.peers:
            raise usage("--join needs --peer HOST:PORT, the node that issued the invitation")
        if self.is_wanted and config.data_dir is None:
            raise usage("a node with its store in memory has no folder for a key")
        if self.is_wanted and config.encrypted:
            raise CliError(f"{config.name} already has a key in {config.data_dir}", Exit.REFUSED)

    async def make_keys(self, config: NodeConfig) -> None:
        """Create or join the cluster, and save the node's key in its data folder."""
        from kvnode.cli.admission import found_cluster, knock, read_code
        from kvnode.security.identity import Identity

        assert config.data_dir is not None
        if self.secure:
            admin, key, trust = await found_cluster(config.name, sure=self.yes)
            await create_admin(admin, trust)
            complain(f"the admin key is in {admin_folder()}")
        else:
            secret = await read_code(None if self.join == "-" else self.join)
            key, trust = await knock(config.peers, secret, config.name)
        Identity.create(config.data_dir, key, trust)

    async def wait_for_hosts(self, console: Console, config: NodeConfig) -> None:
        """Print the line to type on the invited hosts, and admit them."""
        from kvnode.cli.admission import wait_for
        from kvnode.node.peers.discovery import is_wildcard

        address = config.listen_address
        peer = f"{platform.node()}:{address.port}" if is_wildcard(address) else config.listen
        name = self.invite[0] if len(self.invite) == 1 else "NAME"
        async with administering(console) as (link, admin):
            await wait_for(link, admin, self.invite, f"sudo kv node install --name {name} --join CODE --peer {peer}")
