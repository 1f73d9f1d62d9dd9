"""Plays faults on hosts with idle agents, and records who is elected: ``python elections.py PLAN``, both as JSON.

It uses only the house simulator, so an earlier release can run it too.
"""

from __future__ import annotations

import json
import sys

import anyio

from kvhouse.testing import House, run_house

PAUSE_S = 13
"""Long enough for a takeover, or for hosts to meet."""
RESULT = ("lead", "active", "unheard", "covered")


def elected(agents: dict[str, list[str]], faults: list[tuple[str, str]]) -> list[dict]:
    """Return the view of each running host: at first, during each fault, and after it."""

    async def story(house: House) -> list[dict]:
        house.add_router()
        for host, names in agents.items():
            await house.add_host(host)
            await anyio.sleep(1)
            for name in names:
                await house.add_agent("rules", name, host)
        history = [await views(house)]
        for fault, host in faults:
            await inflict(house, fault, host)
            history.append(await views(house))
            await house.mend()
            history.append(await views(house))
        return history

    return run_house(story)


async def inflict(house: House, fault: str, host: str) -> None:
    match fault:
        case "shut down":
            await house.shut_down(host)
        case "power off":
            house.power_off(host)
        case "cut off":
            house.cut(host)
        case "cut one link":
            house.cut(host, min(house.nodes.keys() - {host}), loudly=True)


async def views(house: House) -> dict[str, dict]:
    await anyio.sleep(PAUSE_S)
    by_host = {}
    for host, node in house.nodes.items():
        if node.is_running:
            async with house.client(host) as kv:
                entry = await kv.get(f"@.hosts.{host}")
            by_host[host] = {key: entry.value[key] for key in RESULT}
    return by_host


if __name__ == "__main__":
    json.dump(elected(*json.loads(sys.argv[1])), sys.stdout)
