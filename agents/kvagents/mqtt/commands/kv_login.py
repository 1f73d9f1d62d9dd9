"""Grants ``kv/`` to one login of a broker that has taken over mosquitto's clients."""

from __future__ import annotations

import os
import secrets
from pathlib import Path as FilePath
from typing import Any, Final

import asyncclick as click

from kvagents.framework.toolbox.topics import AVAILABILITY, TYPED
from kvagents.mqtt.files import read_logins
from kvagents.mqtt.passwords import SALT_BYTES, Hash, name_problem, parse_password_file, password_file
from kvagents.mqtt.tree.paths import STATUSES
from kvnode.data.system.private_files import rewrite
from kvnode.data.text.encodings import decode_text
from kvnode.model.login_policy import NO_LOGIN

PASSWORD_BYTES: Final = 12
_RULES: Final = (f"topic readwrite {TYPED}#", f"topic read {STATUSES}/#", f"topic read {AVAILABILITY}/#")


def with_grant(options: dict[str, Any], name: str, folder: FilePath) -> dict[str, Any]:
    """Return the broker's options with the grant. The same clients get in. Raises UsageError."""
    if problem := name_problem(name) or (name == NO_LOGIN and f"a login called {name} cannot have a grant"):
        raise click.UsageError(problem)
    granted = options | {"kv-login": name}
    has_only_certificates = "cafile" in options and "insecure" not in options
    if "users" in options or has_only_certificates:
        return granted
    return granted | {"users": str(folder / "users"), "insecure": True}


def provide_login(options: dict[str, Any]) -> str | None:
    """Add the granted login to the password file and the ACL file. Return its password, if the login is new."""
    name = options["kv-login"]
    password = _add_if_missing(FilePath(options["users"]), name) if "users" in options else None
    if "acl" in options:
        file = FilePath(options["acl"])
        text = decode_text(read_logins(file))
        section = "\n".join([f"user {name}", *_RULES, *(["topic readwrite #"] if password else [])])
        if section not in text:
            rewrite(file, f"{text.rstrip()}\n\n{section}\n".encode(), keep_mode=True)
    return password


def _add_if_missing(file: FilePath, name: str) -> str | None:
    users = parse_password_file(read_logins(file)) if file.exists() else {}
    if name in users:
        return None
    password = secrets.token_urlsafe(PASSWORD_BYTES)
    users[name] = Hash.of(password.encode(), os.urandom(SALT_BYTES))
    rewrite(file, password_file(users).encode(), keep_mode=True)
    return password
