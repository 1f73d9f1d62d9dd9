"""The one interface through which an application attaches to a node.

A node stores and replicates values without knowing what they mean. Whatever depends on their meaning is supplied by
an :class:`Application`. All methods run on the event loop, and must not block it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Protocol

if TYPE_CHECKING:
    from kvnode.codec.client_messages import Batch, Op, SendEvent
    from kvnode.core.change import Change
    from kvnode.core.effects import Notify
    from kvnode.data.checking.budget import Budget
    from kvnode.data.errors import Severity
    from kvnode.data.text.prometheus import Metric
    from kvnode.security.rights import Rights
    from kvnode.security.trustset import TrustSet

    from .clients.rows import RowEncoder
    from .diagnosis.findings import Finding


class AccessPolicy(Protocol):
    """Rights that depend on the contents of the tree. The node itself checks only the paths in a user's grants."""

    def effective_rights(self, granted: Rights) -> Rights:
        """Return the rights that a user with these grants has now."""

    def update(self, changes: Sequence[Notify]) -> bool:
        """Follow changes below ``@``. Return True if effective rights may have changed."""

    def changes_view(self, rights: Rights, changes: Sequence[Notify]) -> bool:
        """Return True if a user who had these effective rights before the changes may now read other entries."""

    def reveals(self, rights: Rights, path: tuple[str | int, ...]) -> bool:
        """Return True if streams show this entry below ``@`` to a user, even without a grant on it."""

    def encoder_for(self, rights: Callable[[], Rights], whole: RowEncoder) -> RowEncoder:
        """Return an encoder like `whole`, which omits the parts of values that a user's current `rights` hide."""

    def check(self, rights: Rights, request: Batch | SendEvent) -> None:
        """Raise RequestError if a user may not make this request, although their grants cover its paths."""

    def may_write(self, rights: Rights, path: tuple[str | int, ...]) -> bool:
        """Return whether a user may write a path that their grants cover, when the value is not known yet."""

    def may_answer(self, rights: Rights, question: tuple[str | int, ...], action: str) -> bool:
        """Return whether an agent may store this answer of a user in the entry of a question."""

    def signed(self, author: str, user: str, rights: Rights, trust: TrustSet) -> str:
        """Return the author to record for a write of `user` that claims to be by `author`."""


class WriteCheck(Protocol):
    """The last check of each batch from a client. Peers' writes are never checked: that would split the tree."""

    def check(
        self,
        changes: list[Change],
        author: str,
        *,
        ops: Sequence[Op],
        rights: Rights,
        mono: int,
        work: Budget,
        as_read: Callable[[Change], Change],
    ) -> None:
        """Raise RequestError or RefusedError to refuse a batch that arrived at `mono`.

        `changes` were made of `ops`. The check may replace one by the form in which its path stores that value.
        A costly check subtracts its steps from `work`. The client is paused when that is used up.
        `as_read` turns an addition to a counter into a write of its total, and returns any other change as it is.
        """


class HealthContributor(Protocol):
    """Adds the state of the application to that of the node."""

    @property
    def severities(self) -> Mapping[str, Severity]:
        """The kinds of the application's reports that get an error record."""

    def status(self) -> dict[str, Any]:
        """Return further fields of the status. The ``problems`` under ``health`` keep the node from being ready."""

    def findings(self, status: Mapping[str, Any]) -> Iterable[Finding]:
        """Return further findings for ``kv doctor``."""

    async def metrics(self, status: Mapping[str, Any], absent: Mapping[bytes, frozenset[str]]) -> list[Metric]:
        """Return further metrics. `absent` is :attr:`RowEncoder.absent`."""


class Application(Protocol):
    """The three parts that a node needs. None has a default, so that a node cannot run without its checks."""

    @property
    def access(self) -> AccessPolicy:
        """The rights beyond those on paths."""

    @property
    def writes(self) -> WriteCheck:
        """The check on clients' writes."""

    @property
    def health(self) -> HealthContributor:
        """The additions to status, findings and metrics."""
