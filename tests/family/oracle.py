"""The law of the family's house: it is never wrong in silence.

If for a minute a device is not as it is shown or as it is wanted, or a program does not work, then ``kv doctor`` fails,
and an open error names the cause in one sentence. In a sound house there is no error.
"""

from __future__ import annotations

import json
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any

from tests.failover.lan import Host
from tests.family.devices import Truth
from tests.family.views import UNSURE, kv

PATIENCE_S = 60.0
BETWEEN_LOOKS_S = 0.3


class LawBroken(AssertionError):
    """The house has been wrong for a minute."""


class Oracle:
    """Compares the truth at the devices with each of the `views`, and with the errors on the `hosts` that are up."""

    def __init__(self, truths: Callable[[], list[Truth]], views: Sequence[Any], hosts: Sequence[Host]) -> None:
        self._truths = truths
        self.views = list(views)
        self.hosts = list(hosts)
        self._wanted = {truth.name: truth.value for truth in truths()}
        """Each device stays as it is until a story says otherwise."""

    def add(self, truth: Truth) -> None:
        self._wanted[truth.name] = truth.value

    def check(self, changes: Mapping[str, Any] | None = None, *, cause: str | None = None) -> None:
        """Wait until the devices have made these `changes` and no others, and every view shows them.

        Without a `cause`, the house must be sound. With one, a single open error must name it.
        """
        assert self._wanted.keys() >= (changes or {}).keys()
        self._wanted.update(changes or {})
        self._wait(lambda: self._findings(cause))

    def check_passing(self, cause: str) -> None:
        """Wait for an error that names the cause, and then for a sound house. It may close before the views recover."""
        self._wait(lambda: [finding for host in self.hosts for finding in _silences(host, cause)])
        self.check()

    def _wait(self, look: Callable[[], list[str]]) -> None:
        end = time.monotonic() + PATIENCE_S
        while findings := look():
            if time.monotonic() > end:
                errors = [f"open on {host.name}: {message}" for host in self.hosts for message in open_errors(host)]
                raise LawBroken("\n".join([*findings, *errors]))
            time.sleep(BETWEEN_LOOKS_S)

    def _findings(self, cause: str | None) -> list[str]:
        """Return the findings of the first source that has any. The cheap ones come first."""
        truths = self._truths()
        findings = list(self._not_as_wanted(truths))
        for view in self.views:
            findings = findings or list(_not_as_shown(view, truths))
        for host in self.hosts:
            findings = findings or list(_false_alarms(host) if cause is None else _silences(host, cause))
        if not findings and self._truths() != truths:
            return ["the devices are still moving"]
        return findings

    def _not_as_wanted(self, truths: list[Truth]) -> Iterator[str]:
        for truth in truths:
            if truth.value != self._wanted[truth.name]:
                yield f"{truth.name} is {truth.value}, but should be {self._wanted[truth.name]}"


def _not_as_shown(view: Any, truths: list[Truth]) -> Iterator[str]:
    for truth, shown in zip(truths, view.look(truths), strict=True):
        right = truth.value if truth.is_reachable else UNSURE
        if shown != right:
            yield f"{view.name} shows {truth.name} as {shown}, but it is {right}"


def _false_alarms(host: Host) -> Iterator[str]:
    for message in open_errors(host) or doctors_findings(host):
        yield f"false alarm on {host.name}: {message}"


def _silences(host: Host, cause: str) -> Iterator[str]:
    errors = open_errors(host)
    if not any(cause in message for message in errors):
        yield f"wrong in silence: no error on {host.name} names {cause}"
    elif len(errors) > 1 or "\n" in errors[0] or ". " in errors[0]:
        yield f"one cause takes more than one sentence on {host.name}"
    elif not doctors_findings(host):
        yield f"wrong in silence: kv doctor finds no problem on {host.name}"


def open_errors(host: Host) -> list[str]:
    """Return the messages that ``kv errors`` lists."""
    listed = kv(host, "--format", "jsonl", "errors", "list").stdout
    return [json.loads(line)["message"] for line in listed.splitlines()]


def doctors_findings(host: Host) -> list[str]:
    """Return the findings for which ``kv doctor`` fails. The test cannot help it if this machine has no NTP."""
    done = kv(host, "--format", "jsonl", "doctor")
    assert done.returncode in (0, 1), done.stderr
    findings = [json.loads(line) for line in done.stdout.splitlines()] if done.returncode else []
    return [found["what"] for found in findings if found["area"] != "clock" and found["severity"] != "advice"]
