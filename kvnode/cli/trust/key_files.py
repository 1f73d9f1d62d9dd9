"""Locates the keys in the user's configuration folder."""

from __future__ import annotations

import os
from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Final

from kvnode.cli.errors import Exit, reported
from kvnode.data.system.user_folders import config_home, has_own_key, own_key_folder

if TYPE_CHECKING:
    from kvnode.security.identity import Identity

RECOVERY_FILE: Final = "recovery-code"
"""The file beside the admin key in which a new cluster's recovery code waits to be written down."""


def admin_folder(environ: Mapping[str, str] = os.environ) -> Path:
    """Return the admin key's folder. It belongs to the user who secured the cluster, out of the node's reach."""
    return config_home(environ) / "kvnode" / "admin"


def own_identity() -> Identity | None:
    """Load the user's key and trust set, or return None if there is no key. Raises CliError for damaged files."""
    if not has_own_key(os.environ):
        return None  # the usual case, which needs no imports
    from kvnode.security.identity import Identity, IdentityError

    with reported(IdentityError, code=Exit.FAILED):
        return Identity.load(own_key_folder(os.environ))
