"""``kv backup`` and ``kv restore``."""

from __future__ import annotations

import errno
import os
import shlex
import shutil
import sys
import tempfile
from pathlib import Path as FilePath
from typing import TYPE_CHECKING, Final

import asyncclick as click

from kvhouse.commands.shared import FOLDER
from kvnode.cli.arguments.compose_folder import compose_option, plan_containers
from kvnode.cli.arguments.file_names import check_file_name
from kvnode.cli.command import command
from kvnode.cli.commands.store import fetch_backup, size_text, store_errors
from kvnode.cli.console import Console
from kvnode.cli.errors import complain, reported, usage
from kvnode.cli.output.progress import Progress
from kvnode.data.text.printable import printable
from kvnode.service.errors import ServiceError

if TYPE_CHECKING:
    from kvhouse.host.hosts import Layout
    from kvhouse.upkeep.archive import Header


_FILE: Final = click.Path(dir_okay=False, allow_dash=True, path_type=FilePath)
_PIPE: Final = FilePath("-")
_LARGE_SCRATCH: Final = "/var/tmp"  # noqa: S108  # only the parent of a private folder; /tmp may be in memory
_data = click.option(
    "--data", type=FOLDER, metavar="DIR", help="The node's data folder (default: KVNODE_DATA, or the usual place)."
)


@command(
    "backup",
    examples=("sudo kv backup attic.tar", "kv backup attic.tar --force", "sudo kv backup - > /mnt/usb/attic.tar"),
)
@click.argument("file", type=_FILE)
@_data
@click.option("--force", is_flag=True, help="Replace FILE, once the new backup is complete.")
@click.option("--no-recovery-code", is_flag=True, help="Leave out the recovery code, as the nightly backups do.")
async def backup(
    console: Console, file: FilePath, data: FilePath | None, force: bool, no_recovery_code: bool = False
) -> None:
    """Write a backup of this whole host to FILE, or with - to standard output, while it runs.

    It holds the node's store, recorded series, the broker's sessions, all keys, the agents' secrets, and your own
    agents' files. It names the packages of other plug-ins. Only you can read it; keep it as safe as the keys
    themselves. If it is lost, run kv cluster secure --renew. The owner's login link is not in it.
    """
    from kvhouse.upkeep import archive
    from kvnode.cli.trust.key_files import RECOVERY_FILE, admin_folder

    data = data or _configured_data()
    left_out = [admin_folder() / RECOVERY_FILE] if no_recovery_code else []
    if file == _PIPE:
        await _back_up_to_pipe(console, data, left_out)
        return
    _check_target(file, force=force)
    with tempfile.TemporaryDirectory(prefix=f".kv-backup-{file.name[:100]}-", dir=file.parent) as scratch:
        store = FilePath(scratch, archive.STORE)
        layout = _layout_of(await fetch_backup(console, str(store), force=False), data)
        with Progress() as progress:
            archive.write_backup(file, layout, archive.folders_of(layout, data), store, progress.show, left_out)
    size = _size(file)
    text = printable(f"{file}: backup of {layout.name}, {size_text(size)}")
    console.output().one({"backup": str(file), "of": layout.name, "bytes": size}, lambda: text)


async def _back_up_to_pipe(console: Console, data: FilePath | None, left_out: list[FilePath]) -> None:
    from kvhouse.upkeep import archive

    if sys.stdout.isatty():
        raise usage("a backup is not for a terminal; pipe it into a program, or name a file")
    with _scratch() as scratch:
        store = FilePath(scratch, archive.STORE)
        layout = _layout_of(await fetch_backup(console, str(store), force=False), data)
        with Progress() as progress:
            archive.stream_backup(
                sys.stdout.buffer, layout, archive.folders_of(layout, data), store, progress.show, left_out
            )


def _configured_data() -> FilePath | None:
    """Return the folder that ``kv node run`` takes from its environment, if it does. Raises CliError."""
    if folder := os.environ.get("KVNODE_DATA"):
        return FilePath(folder).expanduser()
    if os.environ.get("KVNODE_CONFIG"):
        from kvnode.node.config.load import ConfigError, load

        with reported(ConfigError):  # a node without its key may neither listen nor announce itself
            return load(flags={"insecure": True, "mdns": False}).config.data_dir
    return None


def _scratch() -> tempfile.TemporaryDirectory[str]:
    is_usable = "TMPDIR" not in os.environ and os.access(_LARGE_SCRATCH, os.W_OK)
    return tempfile.TemporaryDirectory(prefix="kv-backup-", dir=_LARGE_SCRATCH if is_usable else None)


def _size(file: FilePath) -> int:
    return file.stat().st_size


def _check_target(file: FilePath, *, force: bool) -> None:
    check_file_name(file, "a tar archive")
    if file.exists() and not force:
        raise usage(f"{file}: already exists; choose another name, or replace it with --force")
    if not file.parent.is_dir():
        raise usage(f"{file.parent}: no such folder")
    if os.statvfs(file.parent).f_flag & os.ST_RDONLY:
        raise OSError(errno.EROFS, os.strerror(errno.EROFS), str(file))


def _layout_of(name: str, data: FilePath | None) -> Layout:
    """Find out whether the node is the user's or the system's. Raises CliError if it is neither."""
    from kvhouse.host.hosts import Layout
    from kvnode.cli.connecting.address import is_served
    from kvnode.store.sqlite import FILE_NAME

    layouts = [Layout.of(name, os.environ, user=user) for user in (True, False)]
    found = [layout for layout in layouts if os.path.exists((data or layout.data) / FILE_NAME)]
    if not found:
        where = data or f"{layouts[0].data} or {layouts[1].data}"
        raise usage(f"the store of {name} is not in {where}; run this on its host, with sudo or --data DIR")
    return next((layout for layout in found if is_served(layout.socket)), found[0])


@command(
    "restore",
    local=True,
    examples=(
        "sudo kv restore attic.tar",
        "kv restore attic.tar --user",
        "kv restore attic.tar --compose ~/kvnode-compose",
    ),
)
@click.argument("file", type=_FILE)
@click.option(
    "--user/--system", "user", default=None, help="Restore for you, or for system services (default: as it was)."
)
@_data
@compose_option
async def restore(
    console: Console, file: FilePath, user: bool | None, data: FilePath | None = None, compose: FilePath | None = None
) -> None:
    """Restore a host from FILE, a backup of kv backup, or with - from standard input.

    The host must not have a node's store yet. The whole file is checked first, and no existing file is overwritten. The
    command then names the logins and pairings that are back, and prints a new login link for the owner and the commands
    that add missing plug-ins and start the host as it was. On a machine with containers, it starts them itself.
    """
    from kvnode.cli.trust.owner_link import link_file

    data = data or _configured_data()
    if file == _PIPE:
        layout, header = _restore_from_pipe(user, data, compose)
    else:
        layout, header = _restore(file, user, data, compose)
    data = data or layout.data
    _report_access(data)
    start_steps = await _next_steps(layout, header, data)
    steps = [*_plugin_steps(layout, header), *start_steps]
    link = link_file().read_text(encoding="utf-8").strip() if link_file().exists() else None
    lines = [printable(f"{layout.name} is restored to {data}"), *(f"next: {step}" for step in steps)]
    if link is not None:
        lines.append(printable(f"then log in at {link}"))
    console.answer({"restored": layout.name, "data": str(data), "next": steps, "link": link}, "\n".join(lines))


def _add_owner_link(page: str, data: FilePath) -> None:
    """Sign a link with the restored admin key, and give it to the node, which does not run yet."""
    from kvnode.cli.trust import owner_link
    from kvnode.cli.trust.admin import can_sign_unattended, is_admin_of, load_admin
    from kvnode.security.identity import Identity
    from kvnode.security.statements import LOGIN

    node = Identity.load(data)
    if node is None or not is_admin_of(node.trust) or not any(map(owner_link.is_link, node.trust.names(LOGIN))):
        return
    if not can_sign_unattended():
        complain("the owner's link is not in a backup; on the running host, kv user token owner LABEL makes a login")
        return
    admin = load_admin()
    admin.take(node.trust)
    owner_link.add_link(admin.trust, admin.key, page)
    admin.save()
    node.take(admin.trust)


def _report_access(data: FilePath) -> None:
    from kvnode.building.access.access_list import SUBTREES, access_list
    from kvnode.building.access.device_index import unpacked
    from kvnode.cli.trust.access import restored_access
    from kvnode.security.identity import TRUST, set_of
    from kvnode.security.statements import decode_all
    from kvnode.store.peek import newest_values
    from kvnode.store.sqlite import FILE_NAME

    if not (data / TRUST).exists():
        return
    trust = set_of(decode_all((data / TRUST).read_bytes()))
    stored = newest_values(str(data.absolute() / FILE_NAME), SUBTREES)
    for line in restored_access(access_list(trust, {path: unpacked(value) for path, value in stored.items()})):
        complain(line)


def _plugin_steps(layout: Layout, header: Header) -> list[str]:
    """Say which packages and libraries are missing, and return the commands that add them."""
    from kvnode.service.installed_unit import typed
    from kvnode.service.plugin_folder import PluginFolder
    from kvnode.service.plugins import foreign_packages, package_command

    present = {package.name for package in foreign_packages()}
    steps = []
    for package in header.packages:
        if package.name not in present:
            complain(f"the plug-in {package.name} {package.version} is not installed; its agents wait for it")
            steps.append(package_command(package.source))
    for file in PluginFolder.of(layout.places).lacking_libraries():
        complain(f"{file} is back, but its libraries are not installed")
        steps.append(typed(layout.places, "plugins", "add", str(file)))
    return list(map(printable, steps))


async def _next_steps(layout: Layout, header: Header, data: FilePath) -> list[str]:
    from kvnode.service.installation import installer_for
    from kvnode.service.installed_unit import typed

    try:
        steps = await installer_for(layout.places).start_restored()
    except ServiceError:
        complain(f"{layout.name} is restored, but not all of it runs; kv node install starts the rest")
        raise
    if steps is not None:
        if any(step.startswith("kv node install") for step in steps):
            complain("after the node, repeat the install commands of the broker and the agents")
        return steps
    is_as_it_was = header.is_system != layout.places.user
    commands = header.commands if header.commands and is_as_it_was else [_first_command(layout, data)]
    _mention_folders(commands)
    return [printable(typed(layout.places, *words)) for words in commands]


def _first_command(layout: Layout, data: FilePath) -> list[str]:
    """Tell from the restored files how the host was started."""
    from kvhouse.host.hosts import Settings

    config = layout.places.configs / f"{layout.name}.yaml"
    saved = Settings.read(layout.settings)
    if saved is None and config.exists():
        complain("after the node, repeat the install commands of the broker and the agents")
        return ["node", "install", "--config", str(config)]
    if saved is None and not layout.folder_of("web").exists():  # a house of release 0.3 has saved no settings
        return ["node", "run", "--name", layout.name, "--data", str(data)]
    return ["up", "DIR" if saved is None else saved.folder, *(() if layout.places.user else ("--install",))]


def _mention_folders(commands: list[list[str]]) -> None:
    for words in commands:
        match words:
            case ["up", folder, *_] if not os.path.isdir(folder):
                complain(f"once the host is up, kv export {shlex.quote(folder)} restores the house's files")


def _restore_from_pipe(user: bool | None, data: FilePath | None, compose: FilePath | None) -> tuple[Layout, Header]:
    with _scratch() as scratch:
        file = FilePath(scratch, "standard input")
        with file.open("wb") as copy:
            shutil.copyfileobj(sys.stdin.buffer, copy)
        return _restore(file, user, data, compose)


def _restore(
    file: FilePath, user: bool | None, data: FilePath | None, compose: FilePath | None
) -> tuple[Layout, Header]:
    from kvhouse.host.hosts import Layout
    from kvhouse.upkeep import archive
    from kvnode.cli.trust.owner_link import link_file
    from kvnode.service.install import Places
    from kvnode.service.installation import installer_for
    from kvnode.service.plugin_folder import PluginFolder
    from kvnode.store.sqlite import FILE_NAME

    header = archive.read_header(file)
    if compose is not None:
        if data is not None:
            raise usage("--data cannot be combined with --compose; set KV_DIR in .env instead")
        plan_containers(compose, header.node, None, user=user).write()
    installer = installer_for(Places.chosen(None))
    installer.node_name(header.node)  # refuses a name that this machine's node cannot have
    if not installer.shares_machine:
        user = True
    layout = Layout.of(header.node, os.environ, user=not header.is_system if user is None else user)
    if not layout.places.user and os.geteuid() != 0:
        raise usage("restoring system services needs root; use sudo, or add --user")
    folders = archive.folders_of(layout, data)
    if (folders["node"] / FILE_NAME).exists():
        way = "stop the host, and move its folders away first"
        if not installer.shares_machine:
            way += "; to start that store instead, run kv node install"
        raise usage(f"{folders['node']} has a store already; {way}")
    beside = data or layout.places.state.parent  # /tmp may be too small
    beside.mkdir(mode=0o700 if data else 0o777, parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(prefix=".kv-restore-", dir=beside) as scratch, store_errors():
        archive.restore_backup(file, folders, FilePath(scratch), PluginFolder.of(layout.places).restore_file)
    layout.places.make_agents_folder()
    if (page := archive.read_page(file)) is not None and not link_file().exists():
        _add_owner_link(page, folders["node"])
    return layout, header
