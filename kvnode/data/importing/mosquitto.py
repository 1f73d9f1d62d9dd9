"""The output of ``mosquitto_sub -F %j`` and ``mosquitto_sub -v``. The last message of a topic wins."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from typing import Any, Final

from kvnode.core.path import Path
from kvnode.data.importing.moat import Skipped
from kvnode.data.importing.result import TEMPORARY, Imported, json_records

RETAINED: Final = Path(("mqtt",))
"""Where the broker keeps retained messages, with topics and payloads unchanged."""
_RAW: Final = "surrogateescape"
_UNDECODED: Final = re.compile(r"[\udc80-\udcff]")
_ADVICE: Final = "export with -F %j"

Message = tuple[str, Any, Any]
"""Topic, payload, and the payload's original length if the file gives it."""


def read_mosquitto(data: bytes, into: Imported) -> None:
    """Read either form."""
    messages = _messages(into.decode(data, _RAW), into)
    if any(_UNDECODED.search(topic) for topic, _, _ in messages) and data.decode(errors="ignore").isascii():
        into.skipped.clear()  # payloads can be binary but topics cannot, so an editor has re-encoded the file
        into.notes.clear()
        messages = _messages(into.decode(data), into)
    if exact := into.options.below == RETAINED:
        into.options = replace(into.options, text=True)
    for topic, payload, length in {message[0]: message for message in messages}.values():
        with into.entry(topic):
            if topic.startswith("$"):
                raise ValueError("topics that start with $ belong to the broker")
            value = "" if payload is None else payload
            if isinstance(value, str):
                raw = value.encode(errors=_RAW)
                if isinstance(length, int) and len(raw) < length:
                    raise ValueError(f"the export has only {len(raw)} of its {length} bytes")
                if not raw:
                    raise ValueError("its last message is empty, which clears a topic")
                value = into.value(raw)
            into.add(topic.split("/") if exact else into.split(topic, "/"), value)


def _messages(text: str, into: Imported) -> list[Message]:
    text = re.sub(r"(?m)^Timed out\s*\Z|\A(?:(?:#|// ).*\n)+|^```\w*$", "", text)  # from -W, or from pasting
    return list(_json(text, into) if text.lstrip().startswith(("{", "[")) else _verbose(text, into))


def _json(text: str, into: Imported) -> Iterator[Message]:
    malformed, has_messages = [], False
    for number, record in enumerate(json_records(text), 1):
        if isinstance(record, dict) and isinstance(record.get("topic"), str) and "payload" in record:
            has_messages = True
            properties = record.get("properties")
            if isinstance(properties, dict) and "message-expiry-interval" in properties:
                into.skipped.append(Skipped(record["topic"], TEMPORARY))
            elif into.options.below == RETAINED and not record.get("retain", True):
                into.skipped.append(Skipped(record["topic"], "it was not retained, and would be here"))
            else:
                yield record["topic"], record["payload"], record.get("payloadlen")
        else:
            malformed.append(Skipped(f"message {number}", f"lacks a topic or a payload; {_ADVICE}"))
    if malformed and not has_messages:
        raise ValueError(" ".join(malformed[0]))
    into.skipped += malformed


def _is_json(text: str) -> bool:
    with suppress(ValueError, RecursionError):
        json.loads(text)
        return True
    return False


def _verbose(text: str, into: Imported) -> Iterator[Message]:
    """This form quotes nothing. A line that starts like the inside of a JSON document continues the one before."""
    for message in re.split(r'\n(?=[^\s"{}\[\]])', text.strip()):
        topic, _, payload = message.rstrip().partition(" ")
        if not payload or "\n" in topic:
            if topic:
                into.skipped.append(Skipped(ascii(topic[:60]), f"not a topic followed by a payload; {_ADVICE}"))
            continue
        if len(payload.split(maxsplit=1)) > 1 and not _is_json(payload):
            words, _, rest = payload.partition(" {")
            if _is_json("{" + rest):  # zigbee2mqtt/Living room {"state": "ON"}
                topic, payload = f"{topic} {words}", "{" + rest
            into.notes.append(f"assumed that the topic is {topic!r}; {_ADVICE} to be sure")
        yield topic, None if payload == "(null)" else payload, None
