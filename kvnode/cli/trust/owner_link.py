"""The owner's link, which logs a browser in for good. It is kept beside the admin key, and in no backup."""

from __future__ import annotations

from itertools import count
from pathlib import Path
from typing import Any, Final

from kvnode.cli.trust.admin import now_us
from kvnode.cli.trust.key_files import admin_folder
from kvnode.data.system.private_files import write_private
from kvnode.security.keys import PrivateKey
from kvnode.security.logins import new_token
from kvnode.security.statements import LOGIN
from kvnode.security.trustset import TrustSet

OWNER: Final = "owner"
LINK_FILE: Final = "login-link"
LINK_LOGIN: Final = f"{OWNER}.link"
"""The name of the first link's login. Those of later links end in a number."""


def link_file() -> Path:
    """Return the file with the link: the page's address, and the login after a ``#``."""
    return admin_folder() / LINK_FILE


def page_of_link() -> str | None:
    """Return the address in the link, or None if this user has no link."""
    file = link_file()
    return file.read_text(encoding="utf-8").partition("#")[0] if file.exists() else None


def is_link(login: str) -> bool:
    """Return True if this is the name of the login of such a link."""
    return login.rstrip("0123456789") == LINK_LOGIN


def new_link(page: str = "") -> dict[str, Any]:
    """Write a link to the page at this address, and return the login to sign."""
    token, login = new_token()
    write_private(link_file(), f"{page}#login={OWNER}:{token}\n".encode())
    return login


def add_link(trust: TrustSet, admin: PrivateKey, page: str = "") -> None:
    """Write and sign a link. Earlier ones stay valid, so that no browser is logged out."""
    taken = {*trust.names(LOGIN), *trust.withdrawn(LOGIN)}
    names = (f"{LINK_LOGIN}{number if number > 1 else ''}" for number in count(1))
    trust.sign(admin, LOGIN, next(name for name in names if name not in taken), new_link(page), now_us())
