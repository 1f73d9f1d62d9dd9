"""Copies retained messages between the Mosquitto app and this app's node: ``handover.py replace|restore NODE``.

Standard input has the Supervisor's description of the MQTT service, with the login for apps.
"""

from __future__ import annotations

import json
import sys
from collections.abc import Mapping
from typing import Any, Final

import anyio

from kvagents.mqtt.io.client import ClientError, connected
from kvagents.mqtt.io.migration import copy_from_tree, copy_to_tree, greeting
from kvnode.client import Address, KvError, connect
from kvnode.data.text.plural import counted

QUEUE_LENGTH: Final = 8192
"""The Mosquitto app may drop what exceeds this many messages to one client."""


async def hand_over(direction: str, node: str, service: Mapping[str, Any]) -> None:
    """Copy the messages, and print the result."""
    address = Address("tcp", service["host"], service["port"])
    login = greeting(service.get("username"), service.get("password"))
    try:
        async with connect(node) as client, connected(address, login) as broker:
            if direction == "restore":
                changed = await copy_from_tree(client, broker)
                print(f"kvnode: updated {counted(changed, 'retained message')} in Mosquitto")
                return
            copied = await copy_to_tree(broker, client)
    except (ClientError, KvError) as error:
        sys.exit(f"kvnode: {error}")
    print(f"kvnode: copied {counted(copied.count, 'retained message')} from Mosquitto")
    for topic, reason in copied.left_out.items():
        print(f"kvnode: left out {topic!r}: {reason}")
    if copied.count >= QUEUE_LENGTH:
        print(f"kvnode: some may be missing, because Mosquitto queues at most {QUEUE_LENGTH}")


if __name__ == "__main__":
    anyio.run(hand_over, sys.argv[1], sys.argv[2], json.load(sys.stdin))
