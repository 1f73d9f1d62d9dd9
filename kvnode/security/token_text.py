"""The form of a token that names its cluster: ``kv-``, the cluster's ID in base64, ``-`` and the secret. Pure.

A client can thus check a node before it sends the token. Nodes hash the whole text, so all releases accept it.
"""

from __future__ import annotations

import re
from base64 import urlsafe_b64decode, urlsafe_b64encode
from typing import Final

_TOKEN: Final = re.compile(r"kv-([\w-]{22})-[\w-]{22}", re.ASCII)


def with_cluster(secret: str, cluster: bytes) -> str:
    """Return the token for a random secret."""
    return f"kv-{urlsafe_b64encode(cluster).decode().rstrip('=')}-{secret}"


def cluster_of_token(text: str) -> bytes | None:
    """Return the ID of the cluster that a token names, or None for a password or any other token."""
    match = _TOKEN.fullmatch(text)
    return None if match is None else urlsafe_b64decode(match[1] + "==")
