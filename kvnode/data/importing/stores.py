"""The JSON exports of Consul, etcd and Redis."""

from __future__ import annotations

import base64
from collections.abc import Callable, Iterator
from typing import Any, Final

from kvnode.data.importing.result import TEMPORARY, Imported, json_records

_REDIS_TYPES: Final = ("string", "list", "set", "zset", "hash", "stream", "none", "ReJSON-RL")


def _base64(text: Any) -> bytes:
    try:
        return base64.b64decode(text or "", validate=True)
    except (ValueError, TypeError):
        raise ValueError(f"{str(text)[:40]!r} is not base64") from None


def read_consul(data: bytes, into: Imported) -> None:
    """Read the output of ``consul kv export``, or of ``/v1/kv/?recurse``, which has capitalized fields."""
    with into.records() as skip:
        for number, record in enumerate(json_records(into.decode(data)), 1):
            fields = {name.lower(): item for name, item in record.items()} if isinstance(record, dict) else {}
            key = fields.get("key")
            if not isinstance(key, str) or "value" not in fields:
                skip(f"item {number}", "it lacks a key or a value; expected the output of consul kv export")
                continue
            if key.endswith("/") and not fields["value"]:
                continue  # a folder
            with into.entry(key):
                into.add(into.split(key, "/"), into.value(_base64(fields["value"])))
                if fields.get("flags"):
                    into.notes.append(f"{key}: imported without its flags ({fields['flags']})")


def read_etcd(data: bytes, into: Imported) -> None:
    """Read the output of ``etcdctl get -w json``, which omits empty fields."""
    with into.records() as skip:
        for reply in json_records(into.decode(data)):
            records = reply.get("kvs", []) if isinstance(reply, dict) and reply.keys() & {"header", "kvs"} else None
            if not isinstance(records, list):
                raise ValueError("expected the output of etcdctl get '' --prefix -w json")
            if reply.get("more"):
                into.notes.append("etcd has more keys than this export; repeat it without --limit")
            for number, record in enumerate(records, 1):
                try:
                    key = _base64(record["key"])
                except (ValueError, TypeError, KeyError):
                    skip(f"item {number}", "it has no key in base64; expected the output of etcdctl get -w json")
                    continue
                with into.entry(key.decode(errors="backslashreplace")):
                    if record.get("lease"):
                        raise ValueError(TEMPORARY)
                    into.add(into.split(key.decode(), "/"), into.value(_base64(record.get("value"))))


def read_redis(data: bytes, into: Imported) -> None:
    """Read a record per key, or a map from keys to records or plain values."""
    if data.startswith(b"REDIS"):
        raise ValueError("this is an RDB file; export JSON with redis-dump --json")
    with into.records() as skip:
        records = list(_redis_records(into.decode(data), skip))
        several = len({str(record["db"]) for record in records}) > 1
        if several:
            into.notes.append("the file has several databases, so paths start with db0, db1 and so on")
        for record in records:
            with into.entry(key := record["key"]):
                if isinstance(ttl := record.get("ttl"), (int, float)) and ttl >= 0:
                    raise ValueError(TEMPORARY)
                database = [f"db{record['db']}"] if several else []
                into.add([*database, *into.split(key, ":")], _redis_value(record, into))


def _redis_records(text: str, skip: Callable[[str, str], None]) -> Iterator[dict[str, Any]]:
    for number, record in enumerate(json_records(text)):
        if not isinstance(record, dict):
            skip(f"item {number + 1}", "expected keys with their values, as redis-dump --json writes them")
            continue
        if isinstance(record.get("key"), str) and "value" in record:
            yield {"db": 0} | record
            continue
        for key, item in record.items():
            is_record = isinstance(item, dict) and item.get("type") in _REDIS_TYPES and "value" in item
            yield (item if is_record else {"value": item}) | {"db": number, "key": key}


def _redis_value(record: dict[str, Any], into: Imported) -> Any:
    def parsed(item: Any) -> Any:
        if isinstance(item, str) and "\ufffd" in item:
            raise ValueError("the export damaged this binary value")
        return into.value(item) if isinstance(item, str) else item

    match record.get("type"), record["value"]:
        case "none", _:
            raise ValueError("it was deleted during the export")
        case "zset", list(pairs):
            return dict(map(_member_and_score, pairs))
        case "set", list(members):
            return [parsed(one) for one in sorted(members, key=str)]
        case _, list(items):
            return [parsed(one) for one in items]
        case _, dict(fields):
            return {name: parsed(item) for name, item in fields.items()}
    return parsed(record["value"])


def _member_and_score(pair: Any) -> tuple[str, float]:
    match pair:
        case [str(member), str(score) | int(score) | float(score)] | [int(score) | float(score), str(member)]:
            return member, float(score)
    raise ValueError("expected pairs of a member and its score")
