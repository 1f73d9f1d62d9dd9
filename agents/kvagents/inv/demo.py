"""``kv demo --inv``: two nodes assign the same address, and the conflict is found and fixed."""

from __future__ import annotations

from functools import partial
from pathlib import Path
from typing import Final

from kvagents.framework.cli.demo import Stage, until_value
from kvagents.framework.cli.demo_house import open_house
from kvagents.inv.check import check
from kvagents.inv.edit import Draft
from kvagents.inv.fields import Port
from kvagents.inv.formats import hosts
from kvagents.inv.store import change, load

HOUSE: Final = Path(__file__).with_name("demo.yaml")


def _add(host: str, draft: Draft) -> None:
    port = Port(host, "eth0")
    draft.update(port.path, {})
    draft.assign(port, "lan", None)


async def demo(stage: Stage) -> None:
    """Run the demo."""
    stage.step("Two nodes share one net.")
    hosts_of_house = await open_house(stage, HOUSE)
    attic, cellar = hosts_of_house["attic"].node, hosts_of_house["cellar"].node

    stage.step("Each node adds a host while the other is down.")
    await cellar.kill()
    await change(attic.client, partial(_add, "printer"))
    await attic.kill()
    await cellar.start()
    await change(cellar.client, partial(_add, "camera"))
    await attic.start()
    await until_value(stage, cellar, "inv.host.printer.eth0", lambda value: True)
    snapshot = await load(cellar.client)
    for finding in check(snapshot.inventory, snapshot.conflicts):
        stage.done(f"{finding.path}: {finding.message}")

    stage.step("Give the camera another address.")
    await change(cellar.client, partial(_add, "camera"))
    snapshot = await load(cellar.client)
    stage.done(f"{', '.join(hosts.write(snapshot.inventory).splitlines())}; {len(snapshot.conflicts)} conflicts")
    stage.hints.append(f"kv --node {attic.address} inv list")
