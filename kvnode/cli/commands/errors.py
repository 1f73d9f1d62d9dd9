"""``kv errors``: list and acknowledge the errors that nodes and agents report below ``@.errors``."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from operator import attrgetter
from typing import TYPE_CHECKING, Any, Final

import asyncclick as click

from kvnode.cli.arguments.hints import warn_if_unknown
from kvnode.cli.arguments.rows import PATH
from kvnode.cli.command import KvGroup, Lazy, command
from kvnode.cli.connecting.session import AUTHOR, WRITE_GRACE_S, CommandSession
from kvnode.cli.console import Console
from kvnode.cli.errors import CliError, Exit
from kvnode.cli.output.table import Table, print_rows
from kvnode.cli.trust.sight import require
from kvnode.core.path import Path
from kvnode.data.errors import ACKNOWLEDGED, ERRORS, Acknowledgement, ErrorRecord, Severity, acknowledgement_of
from kvnode.data.text.times import age, rfc3339

if TYPE_CHECKING:
    from kvnode.client import Client

_BUILT_IN: Final = ("address", "host", "house", "node")
"""The subsystems that are not agents."""

Explain = Callable[[ErrorRecord], str]


async def explainer(client: Client) -> Explain:
    """Return a function that words an error for people, with the record's own message as a detail."""
    from kvnode.client.house import house_zone, read_wording
    from kvnode.model.wording import detail_of

    wording = await read_wording(client)
    zone = await house_zone(client)

    def explain(record: ErrorRecord) -> str:
        text = wording.explain(record).text(record, datetime.now(UTC), zone)
        return f"{text} Details: {detail_of(record)}" if text else detail_of(record)

    return explain


@click.pass_context
async def _list_by_default(ctx: click.Context) -> None:
    if ctx.invoked_subcommand is None:
        async with await list_.make_context("list", [], parent=ctx) as inner:
            await list_.invoke(inner)


errors: Final = KvGroup(
    "errors",
    callback=_list_by_default,
    invoke_without_command=True,
    lazy={
        "list": Lazy("errors:list_", "List current errors."),
        "show": Lazy("errors:show", "Show one record in full."),
        "ack": Lazy("errors:ack", "Acknowledge an error, with a comment."),
        "watch": Lazy("errors_watch:watch", "Print errors as they are raised and resolved."),
    },
    help="""List and acknowledge errors of nodes and agents.

    Each problem has one record, which counts its failures and is resolved when the problem is gone. ERROR is the name
    shown by kv errors list: its path below @.errors.""",
    examples=("kv errors list", "kv errors ack onewire.house.attic 'new cable is ordered'"),
)


@dataclass(frozen=True, slots=True)
class Trouble:
    """An error record, with the acknowledgement of the current problem if there is one."""

    place: Path
    record: ErrorRecord
    known: Acknowledgement | None

    @classmethod
    def of(cls, place: Path, value: Any, known: Any) -> Trouble | None:
        """Build from the values of two entries. Return None if the first is not a record."""
        record = ErrorRecord.from_value(value)
        if record is None:
            return None
        ack = Acknowledgement.from_value(known)
        return cls(place, record, ack if ack is not None and ack.covers(record) else None)

    @property
    def name(self) -> Path:
        """The display name."""
        return Path(self.place[len(ERRORS) :])

    @property
    def state(self) -> str:
        """The state, as one word."""
        if not self.record.is_open:
            return "resolved"
        return "known" if self.known is not None else "open"

    def row(self) -> dict[str, Any]:
        """Return the machine-readable form."""
        r = self.record
        known = self.known and {
            "author": self.known.author,
            "comment": self.known.comment,
            "at": rfc3339(self.known.at),
        }
        return {
            "error": str(self.name),
            "state": self.state,
            "severity": str(r.severity),
            "subsystem": r.subsystem,
            "path": str(r.path),
            "code": r.code,
            "message": r.message,
            "count": r.count,
            "first": rfc3339(r.first),
            "opened": rfc3339(r.opened),
            "last": rfc3339(r.last),
            "resolved": r.resolved and rfc3339(r.resolved),
            "acknowledged": known,
        }

    def cells(self, explain: Explain) -> tuple[str, ...]:
        """Return its row in a table."""
        r = self.record
        return str(r.severity), self.state, age(r.last, datetime.now(UTC)), str(r.count), str(self.name), explain(r)

    def line(self, explain: Explain) -> str:
        """Return a human-readable line for streaming output."""
        time = self.record.resolved or self.record.last
        text = f"{rfc3339(time)}  {self.state:8}  {self.record.severity!s:8}  {self.name}  {explain(self.record)}"
        return text if self.known is None else f"{text} ({self.known.author}: {self.known.comment or 'known'})"


def place_of(name: Path) -> Path:
    """Resolve a record's name or full path to its path."""
    return name if name.is_below(ERRORS) else ERRORS / name


async def _troubles(client: Client, top: Path) -> list[Trouble]:
    await require(client, top)
    async with client.tree(ACKNOWLEDGED) as rows:
        known = {ERRORS / row.path[len(ACKNOWLEDGED) :]: row.value async for row in rows}
    async with client.tree(top) as rows:
        found = [Trouble.of(row.path, row.value, known.get(row.path)) async for row in rows]
    return [trouble for trouble in found if trouble is not None]


_name_argument: Final = click.argument("error", type=PATH)
severity_option: Final = click.option(
    "--severity",
    type=click.Choice([str(s) for s in Severity]),
    default=str(Severity.INFO),
    help="Only errors of at least this severity.",
)


@command(
    "list",
    examples=("kv errors list", "kv errors list onewire.house --all", "kv errors list --severity error --format jsonl"),
)
@click.argument("subsystem", type=PATH, default=":")
@click.option("--all", "everything", is_flag=True, help="Include resolved and acknowledged errors.")
@severity_option
async def list_(console: Console, subsystem: Path, everything: bool, severity: str) -> None:
    """List current errors, all or those below SUBSYSTEM, worst and latest first.

    --all includes resolved and acknowledged ones. The exit code is 0 even if there are errors.
    """
    out = console.output()
    least = Severity.parse(severity) or Severity.INFO
    async with console.client() as client:
        found = [t for t in await _troubles(client, place_of(subsystem)) if t.record.severity >= least]
        shown = [t for t in found if everything or t.state == "open"]
        explain = await explainer(client) if shown and out.human else attrgetter("message")
    if not found:
        await _warn_of_subsystem(console, Path(place_of(subsystem)[len(ERRORS) :]))
    shown.sort(key=lambda t: (t.record.is_open, t.record.severity, t.record.last), reverse=True)
    headings = ("SEVERITY", "STATE", "LAST", "COUNT", "ERROR", "MESSAGE")
    hidden = 0 if everything else sum(t.state == "known" for t in found)
    print_rows(out, headings, [(t.cells(explain), t.row()) for t in shown], empty="" if hidden else "no errors")
    if hidden and out.human:
        out.line(f"({hidden} acknowledged, see --all)")


async def _warn_of_subsystem(console: Console, name: Path) -> None:
    """Warn of a name whose first two elements belong to no error, agent or server."""
    from kvnode.model.sources import STATUS

    if name and name[0] not in _BUILT_IN:
        async with console.session() as link:
            await warn_if_unknown(
                link, Path(name[:2]), ERRORS, STATUS, Path(("agent",)), what="no agent or error is called"
            )


async def _find(link: CommandSession, name: Path) -> Trouble:
    """Look up a record by name. Raises CliError."""
    from kvnode.client import NotFound

    place = place_of(name)
    known = value = None
    with link.limit():
        with suppress(NotFound):
            known = (await link.client.get(acknowledgement_of(place))).value
        with suppress(NotFound):
            value = (await link.client.get(place)).value
    trouble = Trouble.of(place, value, known)
    if trouble is None:
        raise CliError(f"no error record {name}; kv errors list --all shows all records", Exit.NOT_FOUND)
    return trouble


@command("show", examples=("kv errors show onewire.house.attic", "kv errors show onewire.house.attic --format json"))
@_name_argument
async def show(console: Console, error: Path) -> None:
    """Show the record of ERROR in full."""
    out = console.output()
    async with console.session() as link:
        trouble = await _find(link, error)
        if not out.human:
            out.one(trouble.row(), str)
            return
        with link.limit():
            explain = await explainer(link.client)
    table = Table(out, ("FIELD", "VALUE"))
    fields = trouble.row()
    fields["message"] = explain(trouble.record)
    for key, value in fields.items():
        if key == "acknowledged" and value:
            value = f"{value['author']}, {value['at']}: {value['comment']}"
        table.add(key, "-" if value is None else str(value))
    table.end()


@command(
    "ack",
    examples=(
        "kv errors ack onewire.house.attic 'new cable is ordered'",
        "kv errors ack node.attic.store --author ann",
    ),
)
@_name_argument
@click.argument("comment", default="")
@click.option("--author", default=AUTHOR, metavar="NAME", help="Name to record with the acknowledgement.")
async def ack(console: Console, error: Path, comment: str, author: str) -> None:
    """Acknowledge ERROR, with a COMMENT for others.

    It is no longer listed, unless it is resolved and then comes back.
    """
    out = console.output()
    async with console.session() as link:
        trouble = await _find(link, error)
        if not trouble.record.is_open:
            raise CliError(f"{trouble.name} is resolved: there is nothing to acknowledge", Exit.NOT_FOUND)
        known = Acknowledgement(trouble.record.opened, comment, author, datetime.now(UTC))
        with link.limit(extra_s=WRITE_GRACE_S):
            place = acknowledgement_of(trouble.place)
            await link.client.set(place, known.value(), timeout=link.timeout_s, idempotent=True)
    done = Trouble(trouble.place, trouble.record, known)
    out.one(done.row(), lambda: f"{done.name}: acknowledged")
