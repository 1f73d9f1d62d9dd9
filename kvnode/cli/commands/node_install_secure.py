"""``kv node install --secure`` and ``--join``: the node has its key before it first starts, so it is never open."""

from __future__ import annotations

import os
from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

from kvnode.cli.arguments.rows import check_names
from kvnode.cli.console import Console
from kvnode.cli.errors import CliError, Exit, complain, reported, usage
from kvnode.cli.trust.admin import administering, create_admin, is_admin, load_admin
from kvnode.cli.trust.key_files import admin_folder

if TYPE_CHECKING:
    from kvnode.node.config.model import NodeConfig
    from kvnode.security.keys import PrivateKey
    from kvnode.security.trustset import TrustSet


class Securing(NamedTuple):
    """The options of ``kv node install`` that concern keys."""

    secure: bool
    invite: tuple[str, ...]
    yes: bool
    join: str | None
    invitation: Path | None = None

    @property
    def is_wanted(self) -> bool:
        """True if the node gets a key."""
        return self.secure or self.join is not None or self.invitation is not None

    @property
    def is_used_up(self) -> bool:
        """True if the invitation is gone, as it is when the command is repeated."""
        return self.invitation is not None and not os.path.exists(self.invitation)

    def with_invited(self, settings: Mapping[str, Any], *, has_name: bool) -> dict[str, Any]:
        """Add the name that the invitation is for and, if there are no peers, the members' addresses in it."""
        from kvnode.security.identity import enclosures_of

        data, key, trust = self._read_invitation()
        kind, name = trust.whose(key.public) or ("", "")
        if kind != "node":
            raise usage(f"{self.invitation} does not invite a host; make one with kv cluster invite NAME --file FILE")
        if has_name and settings["name"] != name:
            raise usage(f"{self.invitation} invites {name}, not {settings['name']}")
        peers = enclosures_of(data).peers
        return ({"peers": peers} if peers else {}) | {**settings, "name": name}

    def _read_invitation(self) -> tuple[bytes, PrivateKey, TrustSet]:
        from kvnode.security.identity import read_invitation

        assert self.invitation is not None
        try:
            data = self.invitation.read_bytes()
            return data, *read_invitation(data)
        except OSError as error:
            raise usage(f"{self.invitation}: {(error.strerror or str(error)).lower()}") from None
        except ValueError as error:
            raise usage(f"{self.invitation}: {error}") from None

    def check(self, config: NodeConfig, *, start: bool) -> None:
        """Raise CliError if the options conflict."""
        check_names(self.invite)
        if self.secure and self.join is not None:
            raise usage("--secure starts a cluster and --join joins one: choose one of them")
        if self.invitation is not None and (self.secure or self.join is not None):
            raise usage("--invitation cannot be combined with --secure or --join")
        if self.invite and not (self.secure and start):
            raise usage("--invite needs --secure and a started node; use kv cluster invite later")
        if config.name in self.invite:
            raise usage(f"--invite: {config.name} is this node; name the other hosts")
        if self.join is not None and not config.peers:
            raise usage("--join needs --peer HOST:PORT, the node that issued the invitation")
        if self.is_wanted and config.data_dir is None:
            raise usage("a node with its store in memory has no folder for a key")

    async def make_keys(self, config: NodeConfig) -> bool:
        """Create or join the cluster, and save the node's key in its data folder. Returns False if it keeps its key."""
        from kvnode.cli.trust.admission import found_cluster, issue_key, knock, read_code
        from kvnode.security.identity import Identity, IdentityError

        assert config.data_dir is not None
        with reported(IdentityError, code=Exit.FAILED):
            held = Identity.load(config.data_dir)
        if config.encrypted and (self.invitation is None or self.is_used_up):
            complain(f"{config.name} keeps its key in {config.data_dir}; kv node join --new replaces it")
            return False
        if self.secure and is_admin() and set((founder := load_admin()).trust.names("node")) == {config.name}:
            trust = founder.trust  # the founding was interrupted
            key = issue_key(trust, founder.key, "node", config.name, {})
            founder.save()
        elif self.secure:
            admin, key, trust = await found_cluster(config.name, sure=self.yes)
            await create_admin(admin, trust)
            complain(f"the admin key is in {admin_folder()}")
        elif self.invitation is not None:
            _, key, trust = self._read_invitation()
            if held is not None and held.trust.cluster != trust.cluster:
                raise CliError(f"{config.name} has the key of another cluster in {config.data_dir}", Exit.REFUSED)
        else:
            secret = await read_code(None if self.join == "-" else self.join)
            key, trust = await knock(config.peers, secret, config.name)
        Identity.create(config.data_dir, key, trust)
        return True

    def delete_invitation(self) -> None:
        """Delete the invitation, once the node's settings have all that it has said."""
        if self.invitation is not None:
            try:
                self.invitation.unlink(missing_ok=True)
            except OSError as error:
                complain(f"warning: delete {self.invitation}, which has this host's key: {error.strerror}")

    async def wait_for_hosts(self, console: Console, config: NodeConfig) -> None:
        """Print the line to type on the invited hosts, and admit them."""
        from kvnode.cli.trust.admission import install_line, wait_for

        async with administering(console) as (link, admin):
            if names := [name for name in self.invite if admin.trust.value("node", name) is None]:
                await wait_for(link, admin, names, install_line(names, config.listen))
