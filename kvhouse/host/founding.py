"""Gives a host its key before its node first starts, and its agents their secrets."""

from __future__ import annotations

import hashlib
import secrets
import stat
from pathlib import Path as FilePath
from typing import Any, Final

from kvagents.framework.cli.into import flow_text
from kvagents.framework.machine import secret_fingerprint
from kvagents.framework.running import registry
from kvhouse.files.compiling import Mistake, agent_path
from kvhouse.files.documents import HOUSE_YAML
from kvhouse.files.errors import Invalid, Where
from kvhouse.files.folder import SECRETS, read_text
from kvhouse.files.model import House
from kvhouse.host.hosts import SOCKETS, Layout, Settings
from kvhouse.host.joining import keep_enclosures, refuse_second_house
from kvhouse.host.lineup import Description
from kvnode.cli.errors import CliError, Exit, complain, usage
from kvnode.cli.trust.admin import Admin, is_admin, load_admin, now_us, refuse_second_admin
from kvnode.cli.trust.admission import issue_key, new_cluster
from kvnode.cli.trust.key_files import RECOVERY_FILE, admin_folder
from kvnode.cli.trust.owner_link import LINK_LOGIN, OWNER, add_link, link_file, new_link
from kvnode.core.path import Path
from kvnode.data.system.private_files import make_private_folder, write_private
from kvnode.data.text.scalars import secret_scalar
from kvnode.data.text.yaml_text import Map, YamlTextError, line_of_bare_anchor, located_documents
from kvnode.security.codes import RECOVERY_BYTES, written
from kvnode.security.identity import INVITATION, KEY, Identity, read_invitation
from kvnode.security.statements import LOGIN, NODE, SETTING, USER

_COPIED: Final = "# Copied by kv up from the secrets.yaml of the house; edit that file instead.\n"


def has_key(layout: Layout) -> bool:
    """Return True if the host's node belongs to a secured cluster."""
    return (layout.data / KEY).exists() or (layout.data / INVITATION).exists()


def make_folders(layout: Layout) -> None:
    """Create a host's folders."""
    make_private_folder(layout.places.state)
    layout.places.make_agents_folder()
    layout.places.configs.mkdir(mode=0o700, parents=True, exist_ok=True)
    if layout.places.user:
        make_private_folder(layout.socket.parent)
    else:
        layout.places.configs.chmod(0o755)
    make_private_folder(layout.data)
    if layout.places.user:
        make_private_folder(layout.data / SOCKETS)


def give_key(host: Settings, layout: Layout, invitation: FilePath | None, url: str) -> None:
    """Found a cluster, or join one by invitation, unless the host has a key. Raises CliError."""
    if not has_key(layout):
        if invitation is not None:
            _join(host.name, layout, invitation)
        else:
            refuse_second_house(host)
            found(layout)
    file = link_file()
    if file.exists():  # the address may have changed
        write_private(file, f"{url}#{file.read_text(encoding='utf-8').partition('#')[2]}".encode())


def _join(name: str, layout: Layout, file: FilePath) -> None:
    try:
        data = file.read_bytes()
        key, trust = read_invitation(data)
    except OSError as error:
        raise usage(f"{file}: {(error.strerror or str(error)).lower()}") from None
    except ValueError as error:
        raise usage(f"{file}: {error}") from None
    kind, invited = trust.whose(key.public) or ("", "")
    if (kind, invited) != (NODE, name):
        hint = f"; if this machine is {invited}, add --host {invited}" if kind == NODE else ""
        raise CliError(f"{file} is not an invitation for the host {name}{hint}", Exit.REFUSED)
    keep_enclosures(layout, data)
    Identity.create(layout.data, key, trust)
    complain(f"{name} has stored its key; delete {file}, which holds a copy")


def found(layout: Layout, *, admits_plain: bool = False) -> None:
    """Found a secured cluster. With `admits_plain`, programs without a key still get in. Raises CliError."""
    name = layout.name
    folder = admin_folder()
    if is_admin():
        admin = load_admin()
        if set(admin.trust.names(NODE)) - {name}:  # otherwise this house starts over, or its founding was interrupted
            refuse_second_admin()
    else:
        recovery = secrets.token_bytes(RECOVERY_BYTES)
        own, trust = new_cluster(recovery)
        make_private_folder(folder)
        trust.sign(own, USER, OWNER, {"operator": True}, now_us())
        add_link(trust, own)
        write_private(folder / RECOVERY_FILE, f"{written(recovery)}\n".encode())
        admin = Identity.create(folder, own, trust)
        code_file = folder / RECOVERY_FILE
        complain(f"created a secured cluster; write down the recovery code in {code_file}, and then delete that file")
    key = issue_key(admin.trust, admin.key, NODE, name, {})
    if admits_plain:
        admin.trust.sign(admin.key, SETTING, "plain", {"allowed": True}, now_us())
    admin.save()
    Identity.create(layout.data, key, admin.trust)


async def add_owner(admin: Admin) -> None:
    """Give a cluster that was secured without a house its owner, unless that name is taken. Needs a turn."""
    if admin.trust.value(USER, OWNER) is None:
        await admin.change(USER, OWNER, {"operator": True})
        await admin.change(LOGIN, LINK_LOGIN, new_link())


def _secrets_file(folder: FilePath) -> FilePath | None:
    return next((one for one in (folder / SECRETS, folder / "secrets.yml") if one.exists()), None)


def _secret(text: str, tag: str | None) -> Any:
    return HOUSE_YAML.scalar(text, tag) if tag else secret_scalar(text)


def _parse_quietly(file: FilePath) -> list[Any]:
    """Parse a file of secrets. The parser's own messages may quote a part of one. Raises Invalid."""
    text = read_text(file)
    hint = ""
    try:
        documents = located_documents(text, HOUSE_YAML._replace(scalar=_secret))
        line = line_of_bare_anchor(text)
    except YamlTextError as error:
        line = error.line
        hint = error.hint
    if line is not None:
        why = "not valid YAML; indent with spaces, name each key once, and put a secret with punctuation in quotes"
        raise Invalid([Where(str(file), line).says(why + hint)])
    return documents


def _bare_secrets(file: FilePath, agent: str, part: Map) -> list[str]:
    """Describe each entry of an agent's secrets that is not a map. Its key may hold the secret, and is not quoted."""
    why = "expected a map below each host or device, as in box.lan: {password: ...}"
    lines = {part.lines[name] for name, secrets_of_one in part.items() if not isinstance(secrets_of_one, dict)}
    return [Where(str(file), line, agent).says(why) for line in sorted(lines)]


def read_secrets(folder: FilePath, house: House, *, strict: bool = False) -> dict[Path, Any] | None:
    """Return each agent's part of the house's secrets, or None if it has no such file. Raises Invalid.

    With `strict`, a secret that is not in a map is a mistake too. A host starts despite one, since it fails only the
    bindings that use it.
    """
    file = _secrets_file(folder)
    if file is None:
        return None
    parts, problems = {}, []
    for document in _parse_quietly(file):
        if document is None:
            continue
        if not isinstance(document, Map):
            raise Invalid([Where(str(file), 1).says("expected a map of agents")])
        for key, part in document.items():
            try:
                root = agent_path(key, registry.known())
                if root not in house.agents:
                    raise Mistake("the house has no such agent")
                if not isinstance(part, Map):
                    raise Mistake("expected a map of hosts and devices")
                parts[root] = part
                if strict:
                    problems += _bare_secrets(file, key, part)
            except Mistake as mistake:
                problems.append(Where(str(file), document.lines[key], key).says(str(mistake)))
    if problems:
        raise Invalid(problems)
    return parts


def _make_private(file: FilePath) -> None:
    """Close a secrets file that all users can read, as editors and git create it. A group's access alone is meant."""
    mode = stat.S_IMODE(file.stat().st_mode)
    if not mode & stat.S_IRWXO:
        return
    try:
        file.chmod(mode & stat.S_IRWXU)
    except OSError:
        complain(f"warning: others can read {file}; run chmod 600 {file}")
    else:
        complain(f"others could read {file}; now only its owner can")


def give_secrets(folder: FilePath, house: House, layout: Layout) -> None:
    """Copy each agent's secrets to its own folder. Without a secrets file, earlier copies are kept."""
    source, parts = _secrets_file(folder), read_secrets(folder, house)
    if source is None or parts is None:
        return
    if parts:
        _make_private(source)
    for root in house.hosts[layout.name].agents:
        file = layout.folder_of(str(root[1]), str(root[2])) / SECRETS
        is_copy = _is_copy(file)
        if root in parts:
            if file.exists() and not is_copy:
                file.replace(kept := file.with_suffix(".yaml.old"))
                complain(f"{file} is now a copy from the house; the earlier file is kept as {kept}")
            checksums = _copy_keyrings(parts[root], folder, file.parent)
            text = f"{_COPIED}{checksums}{flow_text(parts[root])}\n".encode()
            if not file.exists() or file.read_bytes() != text:
                make_private_folder(file.parent)
                write_private(file, text)
        elif is_copy:
            file.unlink()


def _copy_keyrings(part: Map, house_folder: FilePath, agent_folder: FilePath) -> str:
    """Copy the keyrings that an agent's secrets name without a folder. A service cannot read the house's folder.

    Returns their checksums as comments for the agent's secrets file, so that the agent notices a new keyring.
    """
    comments = []
    for secret in part.values():
        if not isinstance(secret, dict) or not secret.get("keyring"):
            continue
        name = FilePath(str(secret["keyring"]))
        if len(name.parts) != 1:
            continue
        try:
            content = (house_folder / name).read_bytes()
        except OSError as error:
            complain(f"warning: the keyring {house_folder / name} cannot be read: {error.strerror}")
            continue
        make_private_folder(agent_folder)
        write_private(agent_folder / name, content)
        comments.append(f"# keyring {hashlib.sha256(content).hexdigest()}\n")
    return "".join(comments)


def changed_secrets(folder: FilePath, house: House, layout: Layout, root: Path) -> set[str]:
    """Return the hosts and devices whose secrets :func:`give_secrets` would change for an agent. Raises Invalid."""
    parts = read_secrets(folder, house)
    if parts is None:
        return set()
    file = layout.folder_of(str(root[1]), str(root[2])) / SECRETS
    if root not in parts and not _is_copy(file):
        return set()
    old = _fingerprints(secrets_of(layout, root), file.parent)
    new = _fingerprints(parts.get(root), folder)
    return {name for name in old.keys() | new.keys() if old.get(name, "") != new.get(name, "")}


def _fingerprints(part: Any, folder: FilePath) -> dict[str, str]:
    if not isinstance(part, dict):
        return {}
    return {str(name): secret_fingerprint(secret, folder) for name, secret in part.items()}


def _is_copy(file: FilePath) -> bool:
    return file.exists() and file.read_bytes().startswith(_COPIED.encode())


def secrets_of(layout: Layout, root: Path) -> Any:
    """Return the secrets that an agent has on this host, or None."""
    try:
        return next(iter(_parse_quietly(layout.folder_of(str(root[1]), str(root[2])) / SECRETS)), None)
    except Invalid:
        return None


def secrets_time(layout: Layout, program: Description) -> int:
    """Return when an agent's secrets were last changed, or 0 if it has none."""
    file = layout.folder_of(program.kind, program.name) / SECRETS
    return file.stat().st_mtime_ns if program.name and file.exists() else 0
