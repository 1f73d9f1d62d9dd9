"""The view of a host that holds only a part of the tree. Pure."""

from __future__ import annotations

from kvhouse.files.model import Host
from kvnode.core.path import Path, Pattern

_REPORTERS = ("host", "house", "broker", "web")


def view_of(host: Host) -> list[str]:
    """Return the view in a host's files, with its agents and the entries of its servers. Empty for the whole tree."""
    texts = host.view
    if not texts:
        return []
    texts += sorted(Pattern.below(root).text for root in host.agents)
    places = ["@.house.hosts", "@.house.health", "@.status.agent.broker", "@.status.agent.web"]
    places += ["@.mqtt.brokers", "@.mqtt.callers", "@.mqtt.certificates", "@.mqtt.logins"]
    places += [f"{top}.{reporter}" for top in ("@.errors", "@.acknowledged") for reporter in _REPORTERS]
    own = Pattern.below(Path((host.name,))).text
    texts += [f"{place}.{own}" for place in places]
    return list(dict.fromkeys([*texts, "web.#", "@.logins.#", "@.used.#", "@.mqtt.passwords.#"]))
