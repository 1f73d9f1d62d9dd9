"""Counts the IP bytes on the line of a site at rest. All set-ups run at once, each as a secured cluster of its own."""

from __future__ import annotations

import argparse
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from typing import Final

from .internet import Host, Internet, Router

MONTH_S: Final = 30 * 86_400
SETTLING_S: Final = 180
"""New links compare their trees more often at first, and agents take a minute to learn of a metered node."""
SITE: Final = "cabin"
_HOUSE: Final = """
hosts:
  hub: {{}}
  cabin:
    node: {{peer: "{hub}", metered: {metered}}}
values:
  home.hall.motion: {{kind: motion, mqtt: {{topic: hall/motion}}}}
  home.hall.light: {{kind: switch}}
rules:
  hall: {{in: home.hall, when: motion, do: {{light: true}}}}
"""


def _options(is_metered: bool) -> list[str]:
    return ["--metered"] if is_metered else []


def bare(internet: Internet, is_metered: bool) -> Host:
    """Start a full replica that is linked to one hub."""
    hub = internet.hub("hub")
    hub.found_cluster()
    site = internet.site(SITE)
    site.join([hub], *_options(is_metered))
    return site


def agent(internet: Internet, is_metered: bool) -> Host:
    """Start the same, with one idle agent."""
    site = bare(internet, is_metered)
    site.start_agent()
    return site


def two_hubs(internet: Internet, is_metered: bool) -> Host:
    """Start a partial replica with one idle agent, linked to two hubs. One hub has an agent too."""
    hubs = [internet.hub("north"), internet.hub("south")]
    hubs[0].found_cluster()
    hubs[1].join(hubs[:1])
    hubs[0].start_agent()
    site = internet.site(SITE)
    site.join(hubs, f"--view=home.{SITE}", f"--view=agent.http.{SITE}", *_options(is_metered))
    site.start_agent()
    return site


def standby(internet: Internet, is_metered: bool) -> Host:
    """Start the standby of a house with MQTT and rules."""
    hub = internet.hub("hub")
    site = internet.site(SITE)
    for host in (hub, site):
        (host.home / "house").mkdir()
        (host.home / "house/house.yaml").write_text(_HOUSE.format(hub=hub.address, metered=str(is_metered).lower()))
    hub.start("up", "house", ready=" up: ")
    hub.kv("cluster", "invite", SITE, "--file", str(site.home / "invitation"))
    site.start("up", "house", "--invitation", "invitation", ready=" up: ")
    return site


SET_UPS: Final[dict[str, Callable[[Internet, bool], Host]]] = {
    set_up.__name__: set_up for set_up in (bare, agent, two_hubs, standby)
}


def main() -> None:
    """Print the megabytes that each set-up needs in 30 days."""
    parser = argparse.ArgumentParser(prog="python -m bench.remote", description=__doc__)
    parser.add_argument("--only", action="append", choices=SET_UPS, help="run this set-up; can be repeated")
    parser.add_argument("--minutes", type=float, default=30, help="how long to count (default 30)")
    arguments = parser.parse_args()
    names = arguments.only or list(SET_UPS)
    window_s = arguments.minutes * 60

    with tempfile.TemporaryDirectory() as folder, ExitStack() as stack:
        routers: dict[tuple[str, bool], Router] = {}
        sites = []
        for name in names:
            print(f"starting {name}", file=sys.stderr)
            for is_metered in (False, True):
                internet = Internet(stack, Path(folder, str(len(routers))))
                sites.append(SET_UPS[name](internet, is_metered))
                routers[name, is_metered] = internet.routers[SITE]
        print(f"waiting for {(SETTLING_S + window_s) / 60:g} minutes", file=sys.stderr)
        time.sleep(SETTLING_S)
        before = {key: router.line_bytes() for key, router in routers.items()}
        time.sleep(window_s)
        rates = {key: (router.line_bytes() - before[key]) / window_s for key, router in routers.items()}
        for site in sites:  # a dead link would be cheap
            site.kv("set", f"home.{SITE}.checked", "true", "--ack", "all")

    print(f"{'MB a month':12}{'default':>9}{'metered':>9}")
    for name in names:
        print(f"{name:12}" + "".join(f"{rates[name, is_metered] * MONTH_S / 1e6:9.0f}" for is_metered in (False, True)))


if __name__ == "__main__":
    main()
