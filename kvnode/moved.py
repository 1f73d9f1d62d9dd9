"""Old names of modules and classes, which go on working for programs that use them.

A module that moved is found under its old name, too: it then holds what its successors define. Nothing in the project
itself imports an old name, and type checkers know only the new ones.
"""

from __future__ import annotations

import sys

TYPE_CHECKING = False  # the launcher of kv loads this module, and importing typing would double its time
if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence
    from importlib.machinery import ModuleSpec
    from types import CodeType, ModuleType
    from typing import Any, Final

MODULES: Final[Mapping[str, tuple[str, ...]]] = {
    "kvagents.energy.ems.consumers": (
        "kvagents.energy.ems.cars",
        "kvagents.energy.ems.circuits",
        "kvagents.energy.ems.loads",
        "kvagents.energy.ems.vehicle",
    ),
    "kvagents.framework.agent": ("kvagents.framework.running.agent",),
    "kvagents.framework.alarms": ("kvagents.framework.toolbox.alarms",),
    "kvagents.framework.binding": ("kvagents.framework.planning.attributes",),
    "kvagents.framework.binding_claim": ("kvagents.framework.toolbox.binding_claim",),
    "kvagents.framework.binding_state": ("kvagents.framework.toolbox.binding_state",),
    "kvagents.framework.bindings": ("kvagents.framework.running.bindings",),
    "kvagents.framework.buses": ("kvagents.framework.claims.buses",),
    "kvagents.framework.check": ("kvagents.framework.planning.schema_check",),
    "kvagents.framework.claim": ("kvagents.framework.claims.claim",),
    "kvagents.framework.claims.binding_claim": ("kvagents.framework.toolbox.binding_claim",),
    "kvagents.framework.command": ("kvagents.framework.cli.agent_commands",),
    "kvagents.framework.commands": ("kvagents.framework.planning.output_rules",),
    "kvagents.framework.config": ("kvagents.framework.planning.config",),
    "kvagents.framework.configuration": ("kvagents.framework.running.config_watch",),
    "kvagents.framework.connection": ("kvagents.framework.supervision.connection",),
    "kvagents.framework.console": ("kvagents.framework.cli.console",),
    "kvagents.framework.context": ("kvagents.framework.link",),
    "kvagents.framework.convert": ("kvagents.framework.planning.convert",),
    "kvagents.framework.counter": ("kvagents.framework.toolbox.counter",),
    "kvagents.framework.deadband": ("kvagents.framework.planning.deadband",),
    "kvagents.framework.demo": ("kvagents.framework.cli.demo",),
    "kvagents.framework.device_turns": ("kvagents.framework.driving.device_turns",),
    "kvagents.framework.drive": ("kvagents.framework.driving.drive",),
    "kvagents.framework.driving.fade": ("kvagents.framework.planning.fade",),
    "kvagents.framework.driving.output_policy": ("kvagents.framework.planning.output_rules",),
    "kvagents.framework.expression": ("kvagents.framework.planning.expression",),
    "kvagents.framework.farewell": ("kvagents.framework.running.farewell",),
    "kvagents.framework.filter": ("kvagents.framework.planning.deadband",),
    "kvagents.framework.follower": ("kvagents.framework.tree.follower",),
    "kvagents.framework.grants": ("kvagents.framework.tree.grants",),
    "kvagents.framework.health": ("kvagents.framework.running.health",),
    "kvagents.framework.home": ("kvagents.framework.claims.home",),
    "kvagents.framework.http_client": ("kvagents.framework.toolbox.http_client",),
    "kvagents.framework.inputs": ("kvagents.framework.readings.inputs",),
    "kvagents.framework.install": ("kvagents.framework.cli.install",),
    "kvagents.framework.keeper": ("kvagents.framework.claims.keeper", "kvagents.framework.claims.process"),
    "kvagents.framework.kv": ("kvagents.framework.tree.kv",),
    "kvagents.framework.mirror": ("kvagents.framework.toolbox.mirror",),
    "kvagents.framework.moments": ("kvagents.framework.planning.moments",),
    "kvagents.framework.named_entries": ("kvagents.framework.cli.named_entries",),
    "kvagents.framework.new": ("kvagents.framework.cli.new",),
    "kvagents.framework.output_policy": ("kvagents.framework.planning.output_rules",),
    "kvagents.framework.outputs": ("kvagents.framework.driving.outputs",),
    "kvagents.framework.overview": ("kvagents.framework.cli.overview",),
    "kvagents.framework.page": ("kvagents.framework.cli.page",),
    "kvagents.framework.planning.uses": ("kvagents.framework.running.survey",),
    "kvagents.framework.process": ("kvagents.framework.running.process",),
    "kvagents.framework.pulses": ("kvagents.framework.toolbox.pulses",),
    "kvagents.framework.questions": ("kvagents.framework.tree.questions",),
    "kvagents.framework.readings.counter": ("kvagents.framework.toolbox.counter",),
    "kvagents.framework.readings.deadband": ("kvagents.framework.planning.deadband",),
    "kvagents.framework.readings.pulses": ("kvagents.framework.toolbox.pulses",),
    "kvagents.framework.reads": ("kvagents.framework.tree.reads",),
    "kvagents.framework.registry": ("kvagents.framework.running.registry",),
    "kvagents.framework.reporter": ("kvagents.framework.tree.reporter",),
    "kvagents.framework.retry": ("kvagents.framework.supervision.retry",),
    "kvagents.framework.run": ("kvagents.framework.running.run",),
    "kvagents.framework.run_options": ("kvagents.framework.cli.run_options",),
    "kvagents.framework.running.binding_state": ("kvagents.framework.toolbox.binding_state",),
    "kvagents.framework.running.connection": ("kvagents.framework.supervision.connection",),
    "kvagents.framework.running.machine": ("kvagents.framework.machine",),
    "kvagents.framework.running.retry": ("kvagents.framework.supervision.retry",),
    "kvagents.framework.running.supervise": ("kvagents.framework.supervision.supervise",),
    "kvagents.framework.schedule": ("kvagents.framework.readings.polling",),
    "kvagents.framework.schema_check": ("kvagents.framework.planning.schema_check",),
    "kvagents.framework.server": ("kvagents.framework.running.server",),
    "kvagents.framework.services": ("kvagents.framework.cli.systemd",),
    "kvagents.framework.simulator": ("kvagents.framework.cli.simulator",),
    "kvagents.framework.spool": ("kvagents.framework.toolbox.spool",),
    "kvagents.framework.steps": ("kvagents.framework.toolbox.steps",),
    "kvagents.framework.supervise": ("kvagents.framework.supervision.supervise",),
    "kvagents.framework.take": ("kvagents.framework.cli.take",),
    "kvagents.framework.text": ("kvagents.framework.toolbox.text",),
    "kvagents.framework.time_attributes": ("kvagents.framework.planning.time_attributes",),
    "kvagents.framework.tls": ("kvagents.framework.toolbox.tls",),
    "kvagents.framework.turns": ("kvagents.framework.driving.turns",),
    "kvagents.framework.unclaimed": ("kvagents.framework.claims.unclaimed",),
    "kvagents.framework.volatile": ("kvagents.framework.tree.volatile",),
    "kvagents.framework.writer": ("kvagents.framework.tree.writer",),
    "kvagents.hass.topics": ("kvagents.framework.toolbox.topics",),
    "kvagents.mqtt.platforms.meanings": ("kvnode.model.device_classes",),
    "kvagents.onewire.chips": ("kvagents.onewire.simulated.chips",),
    "kvagents.onewire.chips_io": ("kvagents.onewire.simulated.chips_io",),
    "kvagents.onewire.chips_more": ("kvagents.onewire.simulated.chips_more",),
    "kvagents.onewire.simtree": ("kvagents.onewire.simulated.tree",),
    "kvagents.onewire.simulator": ("kvagents.onewire.simulated.__main__", "kvagents.onewire.simulated.server"),
    "kvagents.onewire.testing.ds9097": ("kvagents.onewire.simulated.ds9097",),
    "kvagents.onewire.testing.ha7e": ("kvagents.onewire.simulated.ha7e",),
    "kvagents.onewire.testing.serial": ("kvagents.onewire.simulated.serial",),
    "kvnode.cli.bench": ("kvnode.cli.commands.bench",),
    "kvnode.cli.completion": ("kvnode.cli.commands.completion",),
    "kvnode.cli.conflicts": ("kvnode.cli.commands.conflicts",),
    "kvnode.cli.demo": ("kvnode.cli.commands.demo",),
    "kvnode.cli.demo_parts": ("kvnode.cli.commands.demo_parts",),
    "kvnode.cli.diff": ("kvnode.cli.commands.diff",),
    "kvnode.cli.doctor": ("kvnode.cli.commands.doctor",),
    "kvnode.cli.dump": ("kvnode.cli.commands.dump",),
    "kvnode.cli.errorlog": ("kvnode.cli.commands.errors",),
    "kvnode.cli.errorwatch": ("kvnode.cli.commands.errors_watch",),
    "kvnode.cli.event": ("kvnode.cli.commands.event",),
    "kvnode.cli.find": ("kvnode.cli.commands.node_find",),
    "kvnode.cli.history": ("kvnode.cli.commands.history", "kvnode.client.rows"),
    "kvnode.cli.imports": ("kvnode.cli.commands.import_",),
    "kvnode.cli.install": ("kvnode.cli.commands.node_install",),
    "kvnode.cli.load": ("kvnode.cli.commands.load",),
    "kvnode.cli.node": ("kvnode.cli.commands.node",),
    "kvnode.cli.partitions": ("kvnode.cli.commands.partitions",),
    "kvnode.cli.plugins": ("kvnode.cli.commands.plugins",),
    "kvnode.cli.quarantine": ("kvnode.cli.commands.quarantine",),
    "kvnode.cli.store": ("kvnode.cli.commands.store",),
    "kvnode.cli.unit": ("kvnode.service.unit",),
    "kvnode.cli.undo": ("kvnode.cli.commands.undo",),
    "kvnode.cli.util": ("kvnode.cli.commands.util",),
    "kvnode.cli.verify": ("kvnode.cli.commands.verify",),
    "kvnode.cli.values": ("kvnode.data.text.value_text",),
    "kvnode.cli.watch": ("kvnode.cli.commands.watch", "kvnode.client.rows"),
    "kvnode.cli.why": ("kvnode.cli.commands.why",),
    "kvnode.client.call": ("kvnode.client.calls",),
    "kvnode.client.comparing": ("kvnode.client.diff",),
    "kvnode.client.connecting": ("kvnode.client.reconnect",),
    "kvnode.client.inspect_protocol": ("kvnode.codec.admin_messages",),
    "kvnode.client.live": ("kvnode.client.mirror",),
    "kvnode.client.protocol": ("kvnode.codec.client_messages",),
    "kvnode.client.wire": ("kvnode.codec.client",),
    "kvnode.core.appointments": ("kvnode.core.deadlines",),
    "kvnode.core.checks": ("kvnode.core.validation",),
    "kvnode.core.forget": ("kvnode.core.gc",),
    "kvnode.core.greeting": ("kvnode.core.handshake",),
    "kvnode.core.inbound": ("kvnode.core.dispatch",),
    "kvnode.core.intake": ("kvnode.core.apply_remote",),
    "kvnode.core.late": ("kvnode.core.partial_replica",),
    "kvnode.core.lazy": ("kvnode.core.lazy_push",),
    "kvnode.core.link": ("kvnode.core.peer_state",),
    "kvnode.core.loading": ("kvnode.core.restore",),
    "kvnode.core.marks": ("kvnode.core.coverage",),
    "kvnode.core.packed": ("kvnode.core.msgpack_depth",),
    "kvnode.core.places": ("kvnode.core.dot_index",),
    "kvnode.core.settle": ("kvnode.core.reconcile",),
    "kvnode.core.stamp": ("kvnode.core.hlc",),
    "kvnode.core.unsure": ("kvnode.core.partial_replica",),
    "kvnode.data.about": ("kvnode.model.about",),
    "kvnode.data.after_loop": ("kvnode.data.system.after_loop",),
    "kvnode.data.applied": ("kvnode.model.applied",),
    "kvnode.data.backoff": ("kvnode.data.system.backoff",),
    "kvnode.data.bounded_regex": ("kvnode.data.checking.bounded_regex",),
    "kvnode.data.bounded_schema": ("kvnode.data.checking.bounded_schema",),
    "kvnode.data.budget": ("kvnode.data.checking.budget",),
    "kvnode.data.conforms": ("kvnode.data.checking.conforms",),
    "kvnode.data.convert": ("kvnode.data.text.convert",),
    "kvnode.data.csv_text": ("kvnode.data.text.csv_text",),
    "kvnode.data.device_classes": ("kvnode.model.device_classes",),
    "kvnode.data.device_model": ("kvnode.model.device_model",),
    "kvnode.data.device_model.doors": ("kvnode.model.device_model.doors",),
    "kvnode.data.device_model.finding": ("kvnode.model.device_model.finding",),
    "kvnode.data.device_model.functions": ("kvnode.model.device_model.functions",),
    "kvnode.data.device_model.grouping": ("kvnode.model.device_model.grouping",),
    "kvnode.data.device_model.lookup": ("kvnode.model.device_model.lookup",),
    "kvnode.data.device_model.model": ("kvnode.model.device_model.model",),
    "kvnode.data.device_model.naming": ("kvnode.model.device_model.naming",),
    "kvnode.data.device_model.roles": ("kvnode.model.device_model.roles",),
    "kvnode.data.device_model.types": ("kvnode.model.device_model.types",),
    "kvnode.data.devices": ("kvnode.model.devices",),
    "kvnode.data.encodings": ("kvnode.data.text.encodings",),
    "kvnode.data.entry_points": ("kvnode.data.system.entry_points",),
    "kvnode.data.folder_lock": ("kvnode.data.system.folder_lock",),
    "kvnode.data.holds": ("kvnode.model.holds",),
    "kvnode.data.host_port": ("kvnode.data.text.host_port",),
    "kvnode.data.hosts": ("kvnode.model.hosts",),
    "kvnode.data.json_text": ("kvnode.data.text.json_text",),
    "kvnode.data.kinds": ("kvnode.model.kinds",),
    "kvnode.data.line_writer": ("kvnode.data.system.line_writer",),
    "kvnode.data.literals": ("kvnode.model.literals",),
    "kvnode.data.logs": ("kvnode.data.system.logs",),
    "kvnode.data.moat": ("kvnode.data.importing.moat",),
    "kvnode.data.outcomes": ("kvnode.model.outcomes",),
    "kvnode.data.plural": ("kvnode.data.text.plural",),
    "kvnode.data.points": ("kvnode.model.points",),
    "kvnode.data.private_files": ("kvnode.data.system.private_files",),
    "kvnode.data.prompts": ("kvnode.data.system.prompts",),
    "kvnode.data.quality": ("kvnode.model.quality",),
    "kvnode.data.questions": ("kvnode.model.questions",),
    "kvnode.data.redact": ("kvnode.data.system.redact",),
    "kvnode.data.roles": ("kvnode.model.roles",),
    "kvnode.data.scalars": ("kvnode.data.text.scalars",),
    "kvnode.data.sources": ("kvnode.model.sources",),
    "kvnode.data.spelling": ("kvnode.data.text.spelling",),
    "kvnode.data.times": ("kvnode.data.text.times",),
    "kvnode.data.typed_times": ("kvnode.data.text.typed_times",),
    "kvnode.data.units": ("kvnode.model.units",),
    "kvnode.data.until": ("kvnode.data.text.until",),
    "kvnode.data.value_text": ("kvnode.data.text.value_text",),
    "kvnode.data.value_types": ("kvnode.model.value_types",),
    "kvnode.data.versions": ("kvnode.data.system.versions",),
    "kvnode.data.wakeup": ("kvnode.data.system.wakeup",),
    "kvnode.data.yaml_text": ("kvnode.data.text.yaml_text",),
    "kvnode.data.yamlout": ("kvnode.data.text.yamlout",),
    "kvnode.node.alarm": ("kvnode.node.timer",),
    "kvnode.node.client_calls": ("kvnode.node.clients.calls",),
    "kvnode.node.client_limits": ("kvnode.node.clients.limits",),
    "kvnode.node.client_writes": ("kvnode.node.clients.writes",),
    "kvnode.node.clients.device_guard": ("kvnode.building.access.device_guard",),
    "kvnode.node.clients.device_index": ("kvnode.building.access.device_index",),
    "kvnode.node.clients.guests": ("kvnode.building.access.guests",),
    "kvnode.node.clients.status_excerpts": ("kvnode.building.access.status_excerpts",),
    "kvnode.node.clients.type_guard": ("kvnode.building.type_guard",),
    "kvnode.node.clocks": ("kvnode.node.peers.clock_skew",),
    "kvnode.node.diagnosis.house": ("kvnode.building.health.view",),
    "kvnode.node.dial": ("kvnode.node.peers.dial",),
    "kvnode.node.discovery": ("kvnode.node.peers.discovery",),
    "kvnode.node.doctor": ("kvnode.node.diagnosis.doctor",),
    "kvnode.node.examining": ("kvnode.node.diagnosis.facts",),
    "kvnode.node.findings": ("kvnode.node.diagnosis.findings",),
    "kvnode.node.frames": ("kvnode.transport.frame_reader",),
    "kvnode.node.health": ("kvnode.node.diagnosis.health",),
    "kvnode.node.history": ("kvnode.node.clients.history", "kvnode.node.upkeep.history_sweep"),
    "kvnode.node.inspecting": ("kvnode.node.clients.admin",),
    "kvnode.node.jobs": ("kvnode.node.clients.worker_pool",),
    "kvnode.node.lead": ("kvnode.building.election",),
    "kvnode.node.lead.absences": ("kvnode.building.election.absences",),
    "kvnode.node.lead.candidate": ("kvnode.building.election.candidate",),
    "kvnode.node.lead.election": ("kvnode.building.election.election",),
    "kvnode.node.lead.entries": ("kvnode.building.election.entries",),
    "kvnode.node.lead.fitness": ("kvnode.building.election.fitness",),
    "kvnode.node.lead.heartbeat": ("kvnode.building.election.heartbeat",),
    "kvnode.node.lead.instances": ("kvnode.building.election.instances",),
    "kvnode.node.lead.late_events": ("kvnode.building.election.late_events",),
    "kvnode.node.lead.late_readings": ("kvnode.building.election.late_readings",),
    "kvnode.node.lead.prober": ("kvnode.building.election.prober",),
    "kvnode.node.lead.probes": ("kvnode.building.election.probes",),
    "kvnode.node.lead.ranking": ("kvnode.building.election.ranking",),
    "kvnode.node.lead.reachability": ("kvnode.building.election.reachability",),
    "kvnode.node.lead.reports": ("kvnode.building.election.reports",),
    "kvnode.node.lead.verdicts": ("kvnode.building.election.verdicts",),
    "kvnode.node.lead.witnesses": ("kvnode.building.election.witnesses",),
    "kvnode.node.leases": ("kvnode.node.upkeep.leases",),
    "kvnode.node.links": ("kvnode.node.peers.link",),
    "kvnode.node.liveness": ("kvnode.node.peers.liveness",),
    "kvnode.node.loading": ("kvnode.node.clients.load",),
    "kvnode.node.mdns": ("kvnode.node.peers.mdns",),
    "kvnode.node.metrics": ("kvnode.node.diagnosis.metrics",),
    "kvnode.node.opening": ("kvnode.node.startup",),
    "kvnode.node.outlet": ("kvnode.node.effect_runner",),
    "kvnode.node.pace": ("kvnode.node.disk_speed",),
    "kvnode.node.partitions": ("kvnode.node.upkeep.partitions",),
    "kvnode.node.pastuse": ("kvnode.node.history_usage",),
    "kvnode.node.requests": ("kvnode.node.clients.validation",),
    "kvnode.node.retired": ("kvnode.node.upkeep.retired",),
    "kvnode.node.rows": ("kvnode.node.clients.rows",),
    "kvnode.node.scrubbing": ("kvnode.node.upkeep.scrubber",),
    "kvnode.node.service": ("kvnode.building.service",),
    "kvnode.node.session": ("kvnode.node.clients.session",),
    "kvnode.node.setaside": ("kvnode.node.clients.quarantine",),
    "kvnode.node.settings": ("kvnode.node.config.load",),
    "kvnode.node.streams": ("kvnode.node.clients.streams",),
    "kvnode.node.systemd": ("kvnode.service.manager",),
    "kvnode.node.troubles": ("kvnode.node.upkeep.error_records",),
    "kvnode.node.verifying": ("kvnode.node.peers.verify",),
    "kvnode.node.waiting": ("kvnode.node.ack_waiters",),
    "kvnode.node.watching": ("kvnode.node.clients.watch",),
    "kvnode.node.yamlfile": ("kvnode.node.config.yaml",),
    "kvnode.security.agent_rights": ("kvnode.building.access.agent_rights",),
    "kvnode.security.authors": ("kvnode.building.access.authors",),
    "kvnode.security.household": ("kvnode.building.access.household",),
    "kvnode.store.check": ("kvnode.store.fsck",),
    "kvnode.store.checks": ("kvnode.store.checksums",),
    "kvnode.store.frames": ("kvnode.store.wal_frames",),
    "kvnode.store.inspection": ("kvnode.store.scan",),
    "kvnode.store.log": ("kvnode.store.wal",),
    "kvnode.store.logged": ("kvnode.store.wal_store",),
    "kvnode.store.mark": ("kvnode.store.checkpoint",),
    "kvnode.testing.bench": ("kvnode.cli.benchmark",),
    "kvnode.testing.bench.kv": ("kvnode.cli.benchmark.kv",),
    "kvnode.testing.bench.measures": ("kvnode.cli.benchmark.measures",),
    "kvnode.testing.bench.store": ("kvnode.cli.benchmark.store",),
    "kvnode.testing.bench.timing": ("kvnode.cli.benchmark.timing",),
    "kvnode.testing.house": ("kvhouse.testing",),
    "kvnode.testing.house.__main__": ("kvhouse.testing.__main__",),
    "kvnode.testing.house.address": ("kvhouse.testing.address",),
    "kvnode.testing.house.controller": ("kvhouse.testing.controller",),
    "kvnode.testing.house.device_laws": ("kvhouse.testing.device_laws",),
    "kvnode.testing.house.devices": ("kvhouse.testing.devices",),
    "kvnode.testing.house.failover_laws": ("kvhouse.testing.failover_laws",),
    "kvnode.testing.house.files": ("kvhouse.testing.files",),
    "kvnode.testing.house.generate": ("kvhouse.testing.generate",),
    "kvnode.testing.house.generate_gateways": ("kvhouse.testing.generate_gateways",),
    "kvnode.testing.house.generate_standbys": ("kvhouse.testing.generate_standbys",),
    "kvnode.testing.house.house": ("kvhouse.testing.house",),
    "kvnode.testing.house.journal": ("kvhouse.testing.journal",),
    "kvnode.testing.house.knx_gateway": ("kvhouse.testing.knx_gateway",),
    "kvnode.testing.house.laws": ("kvhouse.testing.laws",),
    "kvnode.testing.house.loop": ("kvhouse.testing.loop",),
    "kvnode.testing.house.mqtt": ("kvhouse.testing.mqtt",),
    "kvnode.testing.house.network": ("kvhouse.testing.network",),
    "kvnode.testing.house.node": ("kvhouse.testing.node",),
    "kvnode.testing.house.observe": ("kvhouse.testing.observe",),
    "kvnode.testing.house.phone": ("kvhouse.testing.phone",),
    "kvnode.testing.house.programs": ("kvhouse.testing.programs",),
    "kvnode.testing.house.scenario": ("kvhouse.testing.scenario",),
    "kvnode.testing.house.search": ("kvhouse.testing.search",),
    "kvnode.testing.house.trust": ("kvhouse.testing.trust",),
    "kvnode.testing.house.wallbox": ("kvhouse.testing.wallbox",),
    "kvnode.testing.house.wiring": ("kvhouse.testing.wiring",),
    "kvnode.testing.proxy": ("kvnode.cli.processes.proxy",),
    "kvnode.transport.chores": ("kvnode.transport.callbacks",),
    "kvnode.transport.signals": ("kvnode.transport.wakeups",),
    "kvnode.cli.about": ("kvnode.cli.commands.help", "kvnode.cli.commands.version"),
    "kvnode.cli.data": (
        "kvnode.cli.commands.get",
        "kvnode.cli.commands.set",
        "kvnode.cli.commands.delete",
        "kvnode.cli.entries.writing",
    ),
    "kvnode.cli.listing": ("kvnode.cli.commands.list", "kvnode.cli.commands.tree", "kvnode.cli.entries.readings"),
    "kvnode.cli.status": ("kvnode.cli.commands.status", "kvnode.cli.commands.gc"),
}
"""Old name of a module: where what it held is now."""

CLASSES: Final[Mapping[str, Mapping[str, str]]] = {
    "kvnode.client.reconnect": {"Connecting": "Reconnect"},
    "kvnode.core.apply_remote": {"Intake": "RemoteChanges"},
    "kvnode.core.deadlines": {"Appointments": "Deadlines"},
    "kvnode.core.dot_index": {"Places": "DotIndex"},
    "kvnode.core.gc": {"Forget": "GarbageCollector"},
    "kvnode.core.lazy_push": {"Lazy": "LazyPush"},
    "kvnode.core.partial_replica": {"Unsure": "PartialReplica"},
    "kvnode.core.peer_state": {"Link": "PeerState"},
    "kvnode.core.reconcile": {"Settle": "Reconciler"},
    "kvnode.node.peers.link": {"Link": "PeerLink"},
    "kvnode.store.checkpoint": {"Mark": "Checkpoint"},
    "kvnode.store.wal": {"Log": "Wal"},
    "kvnode.store.wal_store": {"LoggedStore": "WalStore"},
    "kvnode.transport.callbacks": {"Chore": "Callback", "chore": "callback"},
}
"""Classes and functions that were renamed as well, by the new name of their module: old name, new name."""


def names_of(*modules: str) -> Callable[[str], Any]:
    """A ``__getattr__`` for a package or module that has taken the old name of these `modules`."""
    from importlib import import_module

    def find(name: str) -> Any:
        for module in () if name.startswith("__") else modules:
            found = import_module(module)
            try:
                return getattr(found, CLASSES.get(module, {}).get(name, name))
            except AttributeError:
                pass
        raise AttributeError(name)

    return find


class _OldModules:
    # Finder and loader by their methods alone: importlib.abc takes longer to import than this package.

    def find_spec(
        self, fullname: str, path: Sequence[str] | None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        if fullname not in MODULES:
            return None
        from importlib.machinery import ModuleSpec

        is_package = any(name.startswith(f"{fullname}.") for name in MODULES)
        return ModuleSpec(fullname, self, is_package=is_package)  # type: ignore[arg-type]  # see above

    def create_module(self, spec: ModuleSpec) -> None:
        return None

    def exec_module(self, module: ModuleType) -> None:
        from importlib import import_module

        first, *others = MODULES[module.__name__]
        if not others and first not in CLASSES and not hasattr(module, "__path__"):
            sys.modules[module.__name__] = import_module(first)  # the very module, so that patching it has an effect
            return
        for name in reversed(MODULES[module.__name__]):
            found = import_module(name)
            vars(module).update((key, value) for key, value in vars(found).items() if not key.startswith("__"))
            vars(module).update({old: getattr(found, new) for old, new in CLASSES.get(name, {}).items()})

    def get_code(self, fullname: str) -> CodeType:
        """Return the code for ``python -m``: the program under its new name."""
        run = f"from runpy import run_module; run_module({MODULES[fullname][0]!r}, run_name='__main__', alter_sys=True)"
        return compile(run, fullname, "exec")


def install() -> None:
    """Make the old names importable. Their finder is tried after all others."""
    if not any(isinstance(finder, _OldModules) for finder in sys.meta_path):
        sys.meta_path.append(_OldModules())
