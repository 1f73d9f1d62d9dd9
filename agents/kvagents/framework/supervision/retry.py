"""Retry backoff and health tracking. Pure; callers pass times in monotonic seconds.

The first retry follows after 0.5 s, and each delay is 1.4 times the previous one, up to 300 s. The backoff resets only
after 5 s of uptime, so something that fails right after every start is retried less and less often. A device that
is merely out of reach is tried again within 10 s, because someone may be plugging it back in.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Final

from kvnode.data.system.backoff import backoff_s

OUT_OF_REACH: Final = frozenset({"unreachable", "timeout", "no_answer", "offline", "gateway", "broker"})
"""The codes that a pulled cable can cause. Others keep the full backoff: Home Assistant bans repeated bad logins."""


@dataclass(frozen=True, slots=True)
class RetryPolicy:
    """Retry delays. `jitter` shortens each by up to that fraction, so that agents do not retry in lockstep."""

    first_s: float = 0.5
    factor: float = 1.4
    longest_s: float = 300.0
    working_after_s: float = 5.0
    jitter: float = 0.1
    reconnect_s: float = 10.0
    """The longest delay for a device that is out of reach."""

    def after(self, code: str) -> RetryPolicy:
        """Return the policy for a failure with this code."""
        return self.at_most(self.reconnect_s) if code in OUT_OF_REACH else self

    def at_most(self, longest_s: float) -> RetryPolicy:
        """Return this policy with a further limit on its delays."""
        return replace(self, longest_s=min(self.longest_s, longest_s))

    def delay_s(self, failures: int, random: Callable[[], float]) -> float:
        """Return the delay after one or more consecutive failures. `random` returns numbers from 0 to 1."""
        full = backoff_s(failures - 1, self.first_s, self.longest_s, self.factor)
        return full * (1.0 - self.jitter * random())


DEFAULT_POLICY: Final = RetryPolicy()


@dataclass(frozen=True, slots=True)
class Health:
    """The immutable health state of something that is retried. Each transition returns a new state."""

    failures: int = 0
    """Consecutive failures since it last worked."""
    up_since: float | None = None
    working: bool = False

    def failed(self) -> Health:
        """Return the state after a failure or stop."""
        return Health(failures=self.failures + 1)

    def up(self, now: float, policy: RetryPolicy) -> Health:
        """Return the state after any sign of life. It becomes working after the policy's time."""
        if self.up_since is None:
            return replace(self, up_since=now)
        if not self.working and now - self.up_since >= policy.working_after_s:
            return Health(up_since=self.up_since, working=True)
        return self


UNTRIED: Final = Health()
