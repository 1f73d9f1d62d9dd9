"""An agent's local settings, never stored in the tree: its folder, secrets, and options such as listening ports."""

from __future__ import annotations

import hashlib
import os
import stat
from collections.abc import Callable, Mapping
from contextlib import suppress
from contextvars import ContextVar
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

from kvagents.framework.errors import Failed
from kvnode.data.system.user_folders import state_home

SECRETS: Final = "secrets.yaml"
"""The default secrets file, in the data folder."""
MAX_SECRETS_BYTES: Final = 1 << 20
_TEXT_KEYS: Final = ("user", "password", "token", "ca", "certificate", "keyring")
"""These keys of a secret hold text in every kind, as do those that end in ``_password``."""

ON_LOOKUP: Final[ContextVar[Callable[[str, str], None] | None]] = ContextVar("on_lookup", default=None)
"""Gets the name and the fingerprint of each secret that the present task looks up."""


@dataclass(frozen=True, slots=True)
class Machine:
    """Local settings. The agent creates its `data` folder on demand. `options` holds the options marked as local."""

    data: Path
    secrets: Path | None = None
    options: Mapping[str, Any] = field(default_factory=dict)
    node: str = ""
    """The address of its first node."""

    def secret(self, name: str) -> Mapping[str, Any]:
        """Look up the secrets of a host or device by its configured name; empty if there are none.

        Raises :class:`Failed`, whose message never contains a secret.
        """
        path = self.secrets or self.data / SECRETS
        found: Any = {}
        try:
            found = self._all_secrets(path).get(name, {})
        finally:
            if (on_lookup := ON_LOOKUP.get()) is not None:
                on_lookup(name, secret_fingerprint(found, path.parent))
        if not isinstance(found, dict):
            raise Failed("secrets", f"{path}: expected a map below {name!r}")
        return _with_texts(found, f"{name} in the secrets file {path}")

    def secret_fingerprints(self) -> dict[str, str]:
        """Return the :func:`secret_fingerprint` of each host and device. Raises :class:`Failed`."""
        path = self.secrets or self.data / SECRETS
        return {name: secret_fingerprint(secret, path.parent) for name, secret in self._all_secrets(path).items()}

    def secret_files(self) -> list[Path]:
        """Return the keyrings and certificates that the secrets name. Raises :class:`Failed`."""
        files = []
        for secret in self._all_secrets(self.secrets or self.data / SECRETS).values():
            if isinstance(secret, dict):
                # Without a certificate, a key is the secret itself.
                keys = ("keyring", "ca", "certificate", *(["key"] if secret.get("certificate") else []))
                names = (secret[key] for key in keys if isinstance(secret.get(key), str))
                files += [self.secret_file(name) for name in names if name and "-----" not in name]
        return files

    def _all_secrets(self, path: Path) -> Mapping[str, Any]:
        try:
            with path.open("rb") as file:
                mode = os.fstat(file.fileno()).st_mode
                data = file.read(MAX_SECRETS_BYTES + 1)
        except FileNotFoundError:
            if self.secrets is None:
                return {}
            raise Failed("secrets", f"the secrets file {path} does not exist") from None
        except OSError as error:
            raise Failed("secrets", f"the secrets file {path} cannot be read: {error.strerror}") from None
        if stat.S_IMODE(mode) & 0o077:
            raise Failed("secrets", f"others can read the secrets file {path}: chmod 600 {path}")
        return _parsed(path, data)

    def secret_file(self, name: str) -> Path:
        """Return a file that the secrets name. A relative one is looked for beside the secrets file first."""
        folder = self.data if self.secrets is None else self.secrets.parent
        return folder / name if os.path.exists(folder / name) else Path(name)


def secret_fingerprint(secret: Any, folder: Path) -> str:
    """Return a text that changes with the secrets of a host or device, and with their keyring in `folder`.

    Without secrets, the text is empty.
    """
    if not secret or not isinstance(secret, dict):
        return ""
    digest = hashlib.sha256(repr(sorted(map(repr, secret.items()))).encode())
    if secret.get("keyring"):
        with suppress(OSError, ValueError):  # its reader reports that
            digest.update((folder / str(secret["keyring"])).read_bytes())
    return digest.hexdigest()


def default_data(kind: str, name: str, environ: Mapping[str, str] = os.environ) -> Path:
    """An agent's default folder: the one that systemd created for its service, or else a per-user one."""
    service = environ.get("STATE_DIRECTORY")
    if service:
        return Path(service)
    return state_home(environ) / "kvagents" / f"{kind}-{name}"


def _with_texts(secret: Mapping[str, Any], where: str) -> dict[str, Any]:
    """Turn a password of digits into text, and leave out an empty one. Raises Failed if YAML has made more of it."""
    checked = {}
    for key, value in secret.items():
        if key not in _TEXT_KEYS and not str(key).endswith("_password"):
            checked[key] = value
        elif type(value) in (str, int, float):
            checked[key] = str(value)
        elif value is not None:
            raise Failed("secrets", f'the {key} of {where} is not text: put it in quotes, as in {key}: "..."')
    return checked


def _parsed(path: Path, data: bytes) -> Mapping[str, Any]:
    from kvnode.data.text import yaml_text
    from kvnode.data.text.encodings import NotText, decode_text

    if len(data) > MAX_SECRETS_BYTES:
        raise Failed("secrets", f"the secrets file {path} is larger than {MAX_SECRETS_BYTES} bytes")
    try:
        found = yaml_text.load_secrets(decode_text(data))
    except NotText as error:
        raise Failed("secrets", f"{path}, {error}") from None
    except yaml_text.YamlTextError as error:
        # Omit the parser's message, which quotes the file.
        raise Failed("secrets", f"{error.place(path)}: not valid YAML{error.hint}") from None
    if found is None:
        return {}
    if not isinstance(found, dict):
        raise Failed("secrets", f"{path}: expected a map of hosts and devices")
    return {str(key): value for key, value in found.items()}
