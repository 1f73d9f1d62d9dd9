"""A service registry. Each instance keeps a lease, so one that dies drops out by itself.

Usage:
    python service_registry.py NODE announce SERVICE HOST PORT
    python service_registry.py NODE follow SERVICE
"""

import sys
from contextlib import suppress
from dataclasses import dataclass

import anyio

from kvnode.client import Client, LiveMirror, Path, connect

SERVICES = Path.parse("services")
TTL_S = 10


@dataclass
class Instance:
    """The address at which a service listens."""

    host: str
    port: int


async def announce(kv: Client, service: str, instance: Instance) -> None:
    """Stay registered until cancelled."""
    async with kv.lease(SERVICES / service / instance.host / instance.port, instance, ttl=TTL_S):
        await anyio.sleep_forever()


def living(instances: LiveMirror[Instance]) -> list[Instance]:
    """List the instances. One whose node is out of reach is not deleted, but its lease expires."""
    return [
        instance
        for path, instance in instances.items()
        if isinstance(instance, Instance) and not instances.reading(path).expired
    ]


async def follow(kv: Client, service: str) -> None:
    """Print the instances of a service whenever they change."""
    shown = None
    async with kv.mirror(SERVICES / service, type=Instance) as instances:
        while True:
            addresses = [f"{instance.host}:{instance.port}" for instance in living(instances)]
            if addresses != shown:
                print(" ".join(addresses) or "none", flush=True)
                shown = addresses
            await anext(instances)


async def main(arguments: list[str]) -> None:
    """Run one of the two commands."""
    match arguments:
        case [node, "announce", service, host, port] if port.isdecimal():
            async with connect(node) as kv:
                await announce(kv, service, Instance(host, int(port)))
        case [node, "follow", service]:
            async with connect(node) as kv:
                await follow(kv, service)
        case _:
            sys.exit(__doc__)


if __name__ == "__main__":
    with suppress(KeyboardInterrupt):
        anyio.run(main, sys.argv[1:])
