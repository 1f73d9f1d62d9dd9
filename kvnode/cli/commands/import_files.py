"""``kv import FORMAT FILE`` for trees, tables, and the exports of other stores."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final

import asyncclick as click

from kvnode.cli.arguments.idle_options import overridden_by
from kvnode.cli.arguments.rows import ack_option
from kvnode.cli.command import KvCommand, command
from kvnode.cli.console import Console
from kvnode.cli.entries.loading import Counts
from kvnode.cli.errors import usage
from kvnode.cli.inputs.lines import opened
from kvnode.cli.inputs.stdin import read_chunk
from kvnode.cli.output.render import short_value
from kvnode.data.importing import stores, table, trees
from kvnode.data.importing.mosquitto import read_mosquitto
from kvnode.data.importing.result import Imported, Options
from kvnode.data.text.plural import counted
from kvnode.data.text.value_text import to_data

from .import_shared import below_option, counts_row, dry_run_option, first_lines, write_values

MAX_MIB: Final = 64
MAX_YAML_MIB: Final = 4


Reader = Callable[[bytes, Imported], None]

_TEXT: Final = click.option("--text", is_flag=True, help="Keep values as text, even numbers and JSON.")
_DEPTH: Final = click.option("--depth", type=click.IntRange(0), metavar="N", help="Keep maps N levels down as values.")
_DECIMAL: Final = click.option("--decimal", type=click.Choice([".", ","]), help="The decimal mark. Default: detect it.")


def _importer(name: str, reader: Reader, sample: str, about: str, *options: Callable[[Any], Any]) -> KvCommand:
    @click.argument("file", metavar="FILE", type=click.Path(allow_dash=True))
    @below_option
    @dry_run_option
    @click.option("--separator", metavar="TEXT", help="Split keys into the elements of a path at this text.")
    @click.option("--encoding", metavar="NAME", help="The file's encoding, such as cp850. Default: detect it.")
    @ack_option
    async def run(console: Console, /, file: str, dry_run: bool, ack: str, **given: Any) -> None:
        overridden_by("--text", "--decimal")
        found = await _read(file, reader, Options(**given), MAX_YAML_MIB if name == "yaml" else MAX_MIB)
        counts = await write_values(console, found.values, found.skipped, ack, dry_run=dry_run)
        console.output().one(_report(found, counts, dry_run), lambda: _summary(found, counts, dry_run))

    for option in options:
        option(run)
    return command(
        name,
        help=f"{about}\n\nFILE can be - for standard input. Only differences are written, and nothing is deleted.",
        examples=(f"kv import {name} {sample} --dry-run", f"kv import {name} {sample} --below old"),
    )(run)


async def _read(file: str, reader: Reader, options: Options, limit_mib: int) -> Imported:
    data, found = bytearray(), Imported(options)
    with opened(file) as (fd, name):
        while chunk := await read_chunk(fd):
            data += chunk
            if len(data) > limit_mib << 20:
                raise usage(f"{name}: larger than {limit_mib} MiB; import it in parts")
    if not data.strip():
        raise usage(f"{name}: it is empty")
    try:
        reader(bytes(data), found)
    except ValueError as error:
        raise usage(f"{name}: {error}") from None
    except RecursionError:
        raise usage(f"{name}: nested too deeply") from None
    if found.options.separator and not found.has_split:
        found.notes.append(f"--separator {found.options.separator!r} has split no key")
    return found


def _report(found: Imported, counts: Counts, dry_run: bool) -> dict[str, Any]:
    report: dict[str, Any] = counts_row(counts)
    report |= {"skipped": [one._asdict() for one in found.skipped], "notes": found.notes, "dry_run": dry_run}
    if dry_run:
        report["values"] = [{"path": str(path), "value": to_data(value)} for path, value in found.values.items()]
    return report


def _summary(found: Imported, counts: Counts, dry_run: bool) -> str:
    values = counted(counts.paths, "value")
    if dry_run:
        lines = [f"{values} would be imported"]
        lines += first_lines(list(found.values), lambda path: f"{path} = {short_value(found.values[path])[:200]}")
    else:
        lines = [f"{values}: {counts}"]
    if found.skipped:
        lines += [f"{len(found.skipped)} skipped:", *first_lines(found.skipped, ": ".join)]
    if found.notes:
        lines += ["Notes:", *first_lines(found.notes, str)]
    return "\n".join(lines)


yaml: Final = _importer("yaml", trees.read_yaml, "house.yaml", "Import a YAML tree. Nested keys become paths.", _DEPTH)
json: Final = _importer("json", trees.read_json, "house.json", "Import a JSON tree. Nested keys become paths.", _DEPTH)
csv: Final = _importer(
    "csv", table.read_csv, "house.csv", "Import a table with the columns path and value.", _TEXT, _DECIMAL
)
consul: Final = _importer("consul", stores.read_consul, "consul.json", "Import the output of consul kv export.", _TEXT)
etcd: Final = _importer("etcd", stores.read_etcd, "etcd.json", "Import the output of etcdctl get -w json.", _TEXT)
redis: Final = _importer("redis", stores.read_redis, "redis.json", "Import a JSON dump of Redis.", _TEXT)
mosquitto: Final = _importer(
    "mosquitto",
    read_mosquitto,
    "retained.jsonl",
    "Import the output of mosquitto_sub -F %j or -v. Use --below mqtt to import retained messages unchanged.",
    _TEXT,
)
