"""The people of a house: their phones on its network, and their answers to its questions."""

from __future__ import annotations

import math
from collections.abc import Sequence
from ipaddress import IPv4Network
from typing import Final

from kvagents.framework import values_below
from kvagents.framework.toolbox.inbox import Answer, Question
from kvagents.framework.toolbox.inbox_writes import answer_question
from kvagents.inv.presence.phones import Look, Neighbour
from kvnode.client import Client
from kvnode.data.clock import SYSTEM
from kvnode.model.effects import INBOX

from .network import ROUTER, Network, running_place

SUBNET: Final = IPv4Network("192.168.1.0/24")
ROUTER_ADDRESS: Final = str(SUBNET[1])
WIFI: Final = "wifi"
"""The place of the access point. A split can part it from the router."""
REACHABLE_S: Final = 30.0
"""Linux shows a neighbour as reachable for about this long after its last answer."""


class Lan:
    """Stands in for :mod:`kvagents.inv.presence.lan`, with a table of neighbours for each host."""

    def __init__(self, network: Network) -> None:
        self._network: Final = network
        self.phones: Final[set[str]] = set()
        """The addresses of the phones that are at home."""
        self._confirmed: Final[dict[str, dict[str, float]]] = {}

    def probe(self, addresses: Sequence[str]) -> None:
        """Ask for neighbours."""
        host = running_place()
        table = self._confirmed.setdefault(host, {})
        for address in addresses:
            table.setdefault(address, -math.inf)
        for address in table:
            if self._answers(host, address):
                table[address] = self._network.now()

    def _answers(self, host: str, address: str) -> bool:
        if address == ROUTER_ADDRESS:
            return self._network.connects(host, ROUTER)
        return address in self.phones and self._network.connects(host, WIFI)

    def look(self, now: float) -> Look:
        """Return the table of the running task's host."""
        host = running_place()
        if host in self._network.unplugged:
            return Look()
        neighbours = []
        for address, confirmed in self._confirmed.get(host, {}).items():
            age_s = self._network.now() - confirmed
            mac = f"02:00:00:00:00:{int(address.rpartition('.')[2]):02x}"
            neighbours.append(Neighbour(address, mac, age_s < REACHABLE_S, now - age_s))
        return Look(neighbours, [SUBNET], [ROUTER_ADDRESS])


async def answer(kv: Client, action: str) -> bool:
    """Press a button of the oldest open question that has it. Return False if there is none. Raises KvError."""
    now = SYSTEM.now()
    asked_at = {}
    for entry, value in (await values_below(kv, INBOX)).items():
        question = Question.from_value(value)
        if question and question.is_open(now) and any(button.action == action for button in question.actions):
            asked_at[entry] = question.asked
    if asked_at:
        oldest = min(asked_at, key=asked_at.__getitem__)
        await answer_question(kv, oldest, Answer(action, kv.user or "", "the page", now))
    return bool(asked_at)
