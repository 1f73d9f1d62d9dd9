"""The part of ``kv hass setup`` that replaces this host's mosquitto, and brings it back.

The broker gets mosquitto's ports and logins, so Home Assistant and the devices keep their settings. They keep
their topics too, and only one login gains those below ``kv/``.
"""

from __future__ import annotations

import json
import shlex
from collections.abc import Sequence
from contextlib import suppress
from typing import Final

import asyncclick as click

from kvagents.framework.cli.console import Console
from kvagents.hass.setup_step import SetupStep, refuse_unadmitted
from kvnode.service import mosquitto
from kvnode.service.install import Places
from kvnode.service.installation import Installation

_BROKER_UNIT: Final = "kvagent-mqtt.service"
_NOT_NOTES: Final = ("broker", "house", "acl", "rights", "no grant", "password")
_UNINSTALL: Final = SetupStep(("mqtt", "uninstall", "--system"))


def _import(conf: str, *options: str) -> SetupStep:
    return SetupStep(("mqtt", "import", conf, *options))


def _rows(step: SetupStep, node: str | None) -> list[dict[str, str]]:
    rows: list[dict[str, str]] = json.loads(SetupStep((*step.words, "--format", "json")).run(node))
    return rows


def _text(rows: Sequence[dict[str, str]], what: str) -> str:
    return next(row["text"] for row in rows if row["what"] == what)


def refuse_beside_mosquitto(port: int) -> None:
    """Raise ClickException if mosquitto has the port, or will take it at the next boot."""
    if not mosquitto.is_in_use():
        return
    with suppress(click.ClickException):  # an unreadable configuration probably has the usual port
        words = shlex.split(_text(_rows(_import(mosquitto.CONF, "--dry-run"), None), "broker"))
        ports = {word.rpartition(":")[2] for word in words if ":" in word}
        if ports and str(port) not in ports:
            return
    how = mosquitto.HOW_TO_REPLACE
    raise click.ClickException(f"mosquitto uses port {port}; to replace it, and keep its logins and messages: {how}")


def replace(
    console: Console, conf: str, first: Sequence[SetupStep], *, login: str, is_house: bool, dry_run: bool
) -> None:
    """Run the steps in `first`, and then replace mosquitto. A house's broker gets its options in the files."""
    node = console.node if is_house else None
    take_over = _import(conf, "--replace", "--kv-login", login)
    planned = _rows(SetupStep((*take_over.words, "--dry-run")), node)
    install = SetupStep(shlex.split(_text(planned, "broker"))[1:])
    folder = _folder_without_edits(node) if is_house else None
    if folder is not None:
        install = SetupStep(("apply", folder, "--yes", "--broker", _text(planned, "house").removeprefix("broker: ")))
    is_by_hand = is_house and folder is None
    line = f"write this under the host in the house's file, and run kv apply:\n  {_text(planned, 'house')}"
    if dry_run:
        commands = [str(step) for step in (*first, take_over, *([] if is_by_hand else [install]))]
        console.answer({"commands": commands}, "\n".join([*commands, line] if is_by_hand else commands))
        return
    refuse_unadmitted([step.run(node) for step in first])
    rows = _rows(take_over, node)
    if not is_by_hand:
        try:
            refuse_unadmitted([install.run(node)])
        except click.ClickException as error:
            _bring_back(conf, node, is_house=is_house)
            raise click.ClickException(f"{error.message}; mosquitto runs again") from None
    notes = [_note(row) for row in rows if row["what"] not in _NOT_NOTES]
    last = line if is_by_hand else "Home Assistant and the devices reconnect by themselves, with the same settings."
    password = next((row["text"] for row in rows if row["what"] == "password"), None)
    fields = {"replaced": conf, "notes": notes, "house": _text(planned, "house")}
    text = "\n".join([*notes, last, _about_login(login, password)])
    console.answer(fields | {"username": login, "password": password}, text)


def _about_login(login: str, password: str | None) -> str:
    """Say what Home Assistant needs for kvnode's own values."""
    if password is None:
        return f"Only the login {login} gets kvnode's own values. If Home Assistant has another, repeat with --login."
    return (
        "Only this new login gets kvnode's own values. In Home Assistant's MQTT integration, choose Reconfigure:\n\n"
        f"  Username  {login}\n  Password  {password}"
    )


def _folder_without_edits(node: str | None) -> str | None:
    """Return the folder of the installed house, unless applying it would change more than options."""
    folder = Installation.of_this_host().house_folder
    if folder is None:
        return None
    plan = json.loads(SetupStep(("plan", folder, "--format", "json"), codes=(0, 1)).run(node))
    return folder if plan["count"] == len(plan["repairs"]) else None


def _note(row: dict[str, str]) -> str:
    return row["text"] if row["what"] == "mosquitto" else f"{row['what']}: {row['text']}"


def undo(console: Console, conf: str, *, is_house: bool, dry_run: bool) -> None:
    """Bring mosquitto back, with the present retained messages. The node and the agent stay."""
    node = console.node if is_house else None
    _import(conf, "--undo", "--dry-run").run(node)
    if dry_run:
        commands = [str(step) for step in (*([] if is_house else [_UNINSTALL]), _import(conf, "--undo"))]
        console.answer({"commands": commands}, "\n".join(commands))
        return
    text = _bring_back(conf, node, is_house=is_house)
    console.answer({"restored": conf, "notes": [text]}, text)


def _bring_back(conf: str, node: str | None, *, is_house: bool) -> str:
    if not is_house and (Places.chosen(False).units / _BROKER_UNIT).is_file():
        _UNINSTALL.run()
    return _text(_rows(_import(conf, "--undo"), node), "mosquitto")
