"""An agent in virtual time whose points report through feeds. Each entry below its root is one point."""

from __future__ import annotations

import anyio

from kvagents.framework import AgentKind, Plan
from kvagents.framework.driving.drive import drive
from kvagents.framework.planning.attributes import read_input, read_output
from kvagents.framework.readings.feed import Feed
from kvnode.core.path import Path
from kvnode.model.points import Points
from tests.support.virtual_node import VirtualNode, wall


def node_with(points, **about):
    """`points` has the kind of each point below ``home``, or its attributes. All but contacts take commands."""
    entries = {f"@.about.home.{name}": value for name, value in about.items()}
    for name, given in points.items():
        attributes = {"kind": given} if isinstance(given, str) else given
        commands = {} if attributes["kind"] == "open" else {"src": f"home.{name}.set"}
        place = {} if "state" in attributes else {"dest": f"home.{name}"}
        entries[f"agent.wired.house.{name.split('.')[-1]}"] = {**place, **commands, **attributes}
    return VirtualNode(entries)


def outcome(node, name):
    last = node.at(f"@.commands.wired.house.home.{name}.set").get("last", {"outcome": "pending"})
    return f"{last['outcome']}: {last['message']}" if "message" in last else last["outcome"]


async def quality(node, name):
    points = Points()
    for path, value in node.entries.items():
        points.take(path, value)
    path = Path.parse(f"home.{name}")
    return str(points.judge(path, None if node.at(path) is None else await node.get(path), wall()))


class Wired(AgentKind):
    kind = "wired"

    def __init__(self, **values):
        self.values = values
        self.feeds = {}
        self.links = {}
        self.sent = []
        self.times = []
        self.faults = {}
        self.ignores = set()
        self.takes_s = 0
        self.options = {}
        """More arguments for ``drive``."""

    def plan(self, config):
        entries = (path for path in config if path != config.root)
        return Plan({path: (read_input(config, path, speaks=True), read_output(config, path)) for path in entries})

    def flows(self, spec):
        return spec

    def in_trial(self, path, spec):
        return spec

    def report(self, **values):
        for name, value in values.items():
            self.values[name] = value
            if name in self.feeds:
                self.feeds[name].tell(value)

    async def run(self, path, spec, link):
        name, (input, output) = path[-1], spec
        self.links[name] = link
        link.up()
        if input is not None:
            self.feeds[name] = Feed(link, input)
            if name in self.values:
                self.report(**{name: self.values[name]})

        async def apply(value):
            if name in self.faults:
                raise self.faults[name]
            await anyio.sleep(self.takes_s)
            self.sent.append((name, value))
            self.times.append(anyio.current_time())
            if (name, value) not in self.ignores:
                self.report(**{name: value})

        if output is None:
            await anyio.sleep_forever()
        await drive(link, output, apply, **{"answer_s": 3 if input else 0} | self.options)
