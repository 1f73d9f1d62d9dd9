"""The rows for looking at a running house and using it, with commands and over HTTP."""

from __future__ import annotations

from typing import Final

from bench.features.commands import command, request
from bench.features.edits import VALUES, Running
from bench.features.trial import KVNODE, Group

LAMP: Final = "home.room0.lamp"
HOUSE: Final = Group(
    "values",
    VALUES,
    {KVNODE: Running},
    (
        command("get", LAMP, prints="false"),
        command("set", "home.room0.fan true", prints="home.room0.fan"),
        command("wait", LAMP, prints="false"),
        command("hold", "home.room0.mirror true --for 1h", prints="home.room0.mirror"),
        command("holds", prints="home.room0.mirror"),
        command("release", "home.room0.mirror", prints="home.room0.mirror"),
        command("why", "home.room0.fan", prints="home.room0.fan"),
        command("history", "agent.rules.house.light0", prints="motion"),
        command("add", "counted 1", prints=""),
        command("edit", "agent.rules.house.light0 linger=1", prints="light0"),
        command("undo", "agent.rules.house.light0", prints="light0"),
        command("event send", "bell pressed", prints=""),
        command("uses", LAMP, prints="light0"),
        command("plan", "house", prints="no changes"),
        command("export", "{new}", prints="{new}/house.yaml"),
        command("backup", "{new}.tar", prints=".tar"),
        command("status", prints="attic"),
        command("doctor", prints=""),
        command("errors list", prints="no errors"),
        command("conflicts list", prints="no conflicts"),
        command("user list", prints="eva"),
        command("user add", "{new}", prints="{new}"),
        command("grant", "eva read '{new}.#'", prints="{new}"),
        command("may", f"eva write {LAMP}", prints="yes"),
        command("agent status", prints="knx"),
        command("agent check", "knx house", prints="no problems"),
        command("rules list", prints="light0"),
        command("rules show", "light0", prints="motion"),
        command("rules trace", "light0", prints="motion"),
        command("rules test", prints=LAMP),
        command("rules pause", "airing0 1s", prints="airing0"),
        command("mqtt clients", prints="no clients"),
        request("first-view", has="home.room0"),
        request(f"points/{LAMP}", has="light"),
        request("why/home.room0.fan", has="home.room0.fan"),
        request("history/agent.rules.house.light0", has="motion"),
        request("children/home", has="room0"),
        request("holds", has="rows"),
        request("logbook", has="home.room0.fan"),
        request("drift", has="paths"),
        request("warnings/agent.rules.house.light0", has="warnings"),
        request("status", has="attic"),
        request("doctor", has="findings"),
        request("users", has="eva"),
        request("conflicts", has="rows"),
        request("schemas", has="knx"),
        command("hass on", prints=""),
        command("hass list", prints=LAMP),
    ),
)
