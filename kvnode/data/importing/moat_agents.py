"""Convert the configuration of MoaT's agents. Inheritance is resolved, so that each new entry stands alone."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping
from typing import Any, Final

from kvnode.core.path import Path
from kvnode.data.importing.moat import AGENT_TREES, Skipped
from kvnode.data.importing.moat_conversion import Attributes, Conversion, Key
from kvnode.data.importing.moat_inventory import convert_inventory, label
from kvnode.data.text.host_port import join_host

_EDGES: Final = {True: "rising", False: "falling", None: "both"}
_MODES: Final = {"input": ("read", "count", "button"), "output": ("write", "oneshot", "pulse")}
_TIMES: Final = {"count": ("interval",), "oneshot": ("t_on",), "pulse": ("t_on", "t_off")}
_KNX_UNITS: Final[dict[str, Attributes]] = {
    "volume_flow": {"scale": 1000, "unit": "L/h", "digits": 2},
    "pressure": {"scale": 100_000, "unit": "Pa", "digits": 4},
    "pressure_2byte": {"scale": 100, "unit": "Pa", "digits": 2},
}
"""Without these attributes, the KNX agent would use different units from those of the imported values."""
_ONEWIRE: Final = ("agent", "onewire", "house")


def _path(value: Any) -> str | None:
    """Older versions store paths as lists."""
    return value if value is None or isinstance(value, str) else str(Path(value))


def _address(server: Attributes, port: int) -> str:
    return join_host(server.get("host") or "localhost", server.get("port") or port)


def _unknown(job: Conversion, key: Key) -> None:
    """Reject a binding at an unexpected path. Other entries there only pass attributes down."""
    if job.old[key].keys() & {"dest", "src"} and not any(one[: len(key)] == key != one for one in job.old):
        raise ValueError("its path does not name a port or an address")


def _onewire(job: Conversion, key: Key) -> None:
    match key:
        case ("server", name):
            server = _address(job.old[key].get("server", {}), 4304)
            if Path(_ONEWIRE) in job.new:
                job.put(key, (*_ONEWIRE, name), server=server)
                job.note(key, f"MoaT does not record a device's server; move its devices below {Path(_ONEWIRE) / name}")
            else:
                job.put(key, _ONEWIRE, server=server)
        case (int(family), int(code), _, *_):
            _onewire_attribute(job, key, f"{family:02X}.{code:012X}")
        case _:
            _unknown(job, key)


def _onewire_attribute(job: Conversion, key: Key, device: str) -> None:
    old = job.inherited(key)
    dest, src, interval = _path(old.get("dest")), _path(old.get("src")), old.get("interval") or None
    if not (dest or src):
        return
    if src and old.get("src_attr"):
        raise ValueError("src_attr is not supported; give the command a path of its own")
    if dest and old.get("dest_attr"):
        dest = f"{dest}.{_path(old['dest_attr'])}"
        job.note(key, f"writes to {dest} instead of into a map")
    attr = re.sub(r"/(\d+|[A-Z])$", r".\1", "/".join(map(str, key[2:])))
    attr = re.sub(r"^(temperature\d+|fasttemp|latesttemp)$", "temperature", attr)
    job.put(
        key,
        (*_ONEWIRE, device, re.sub("[./]", "_", attr)),
        attr=attr,
        dest=dest,
        src=src,
        restore=True if src else None,
        interval=interval,
        heartbeat=None if old.get("idem", True) else interval,
        enabled=old["enabled"],
    )


def _knx(job: Conversion, key: Key) -> None:
    old = job.inherited(key)
    match key:
        case (bus, str()):
            agent = ("agent", "knx", label(bus))
            if Path(agent) in job.new:
                raise ValueError(f"a bus has one gateway here, and this one uses {job.new[Path(agent)]['host']}")
            host = _address({"host": old["host"], "port": old.get("port")}, 3671)
            job.put(key, agent, host=host, local_ip=old.get("local_ip"))
        case (bus, int(main), int(middle), int(sub)):
            binary = old["mode"] == "binary"
            new = {"address": f"{main}/{middle}/{sub}", "dpt": "1.001" if binary else old["mode"]}
            new |= _KNX_UNITS.get(old["mode"], {})
            if old["type"] == "in":  # reading a button's state would count as a press
                new |= {"dest": _path(old["dest"]), "read": False if binary else None}
                new["heartbeat"] = None if binary or old.get("idem", True) else 0.1
            elif old["type"] == "out":
                new |= {"src": _path(old["src"]), "respond": None if binary else True}
            else:
                raise ValueError(f"the type is {old['type']!r}, not in or out")
            job.put(key, ("agent", "knx", label(bus), main, middle, sub), **new, enabled=old["enabled"])
        case _:
            _unknown(job, key)


def _digital(job: Conversion, key: Key, direction: str, inverted: Any) -> Attributes:
    """The attributes that GPIO lines and WAGO channels share."""
    old: Attributes = {"interval": 1, "count": True} | job.inherited(key)
    mode = old["mode"]
    if mode not in _MODES.get(direction, ()):
        raise ValueError(f"{mode!r} is not a mode of the type {direction!r}")
    new: Attributes = {"mode": mode, "enabled": old["enabled"]}
    if direction == "input":
        new["dest"] = _path(old["dest"])
    else:
        new |= {"src": _path(old["src"]), "state": _path(old.get("state"))}
    if mode == "count":  # MoaT counts the edges on the wire, inverted or not
        new["edges"] = _EDGES[old["count"]]
    elif inverted:
        new["active_low"] = True
    for name in _TIMES.get(mode, ()):
        new[name] = old[name]
        if isinstance(new[name], (list, tuple)):
            source = Path(new[name])
            if source not in job.tree:
                raise ValueError(f"{name} refers to {source}, which has no value")
            new[name] = job.tree[source]
            job.note(key, f"{name} is fixed at {new[name]} and no longer follows {source}")
    if mode == "pulse" and new["state"]:
        job.note(key, "state is now true or false instead of the duty cycle")
    return new


def _gpio(job: Conversion, key: Key) -> None:
    if len(key) != 3:
        return _unknown(job, key)
    (host, chip, line), old = key, job.inherited(key)
    new = _digital(job, key, old["type"], old.get("low"))
    if old["type"] == "input":
        new["debounce"] = old.get("t_bounce", 0.05)
    if new["mode"] == "write":
        new["restore"] = True
    if new["mode"] == "button":
        job.note(key, "writes short, double, triple or long; t_idle, t_clear, flow and skip no longer apply")
    if new["mode"] in ("write", "oneshot") and old.get("low"):
        new["enabled"] = False
        job.note(key, "disabled: moat-kv-gpio 0.12 inverts such an output twice; check active_low, then enable it")
    if old.get("change") is not None:
        job.note(key, "change is not supported; both levels are written")
    group = ("agent", "gpio", label(host), chip)
    job.put(key[:2], group, chip=chip)
    job.put(key, (*group, line), line=line, **new)


def _wago(job: Conversion, key: Key) -> None:
    old = job.inherited(key)
    match key:
        case (server,):
            host = _address(old["server"], 29995)
            job.put(key, ("agent", "wago", label(server)), host=host, poll=old.get("poll", 0.1), ping=old.get("ping"))
        case (server, direction, int(card), int(channel)):
            if old.keys() & {"dest", "src"}:  # MoaT also lists the unused channels
                new = _digital(job, key, direction, old.get("rest"))
                job.put(key, ("agent", "wago", label(server), *key[1:]), card=card, channel=channel, **new)
        case _:
            _unknown(job, key)


def _akumuli(job: Conversion, key: Key) -> None:
    old = job.old[key]  # this agent does not inherit
    if len(key) == 1:
        job.put(key, ("agent", "akumuli", label(key[0])), host=_address(old.get("server", {}), 8282), record=False)
        job.note(key, "points get the additional tag path, so Akumuli starts new series under the same names")
        if old.get("topic"):
            job.note(key, "topic is not supported; only values in the tree are recorded")
    elif key and old.keys() - {"present"}:
        source, mode = _path(old["source"]), old.get("mode", "gauge")
        job.put(
            key,
            ("agent", "akumuli", label(key[0]), source),  # a path can be recorded only once
            pattern=source,
            name=old["series"],
            tags={name: str(tag) for name, tag in old["tags"].items()},
            record="counter" if mode == "counter" else "gauge",
            field=list(old.get("attr") or ()) or None,
            interval=old.get("t_min"),
            scale=old.get("factor"),
            offset=old.get("offset"),
            enabled=job.inherited(key)["enabled"],
        )
        if mode != "gauge":
            job.note(key, f"mode {mode}: values are stored as they are; take differences in the query")


_CONVERTERS: Final[dict[str, Callable[[Conversion, Key], None]]] = {
    "onewire": _onewire,
    "knx": _knx,
    "gpio": _gpio,
    "wago": _wago,
    "akumuli": _akumuli,
}


def convert(tree: Mapping[Path, Any]) -> Iterator[Conversion]:
    """Return one conversion for each of MoaT's agents that has entries in `tree`."""
    roots = [Path(root) for root in AGENT_TREES]
    paths = sorted((path for path in tree if any(map(path.is_below, roots))), key=lambda path: path.key)
    for kind in (*_CONVERTERS, "inventory"):
        prefixes = [root / (kind,) for root in roots]
        prefix, *older = [one for one in prefixes if any(path.is_below(one) for path in paths)] or prefixes[:1]
        entries = {tuple(path)[len(prefix) :]: tree[path] for path in paths if path.is_below(prefix)}
        job = Conversion(kind, prefix, {key: old for key, old in entries.items() if isinstance(old, dict)}, tree)
        for other in older:
            job.failed.append(Skipped(str(other), f"{prefix} takes its place"))
        for key in entries:
            if key not in job.old:
                job.fail(key, "it is not a map of attributes, such as {dest: [home, temp]}")
            elif kind in _CONVERTERS:
                with job.entry(key):
                    _CONVERTERS[kind](job, key)
        if kind == "inventory":
            convert_inventory(job)
        if entries:
            yield job
