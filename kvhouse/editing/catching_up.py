"""Brings a folder up to the applied files, whole file by whole file, and refuses one that has missed them."""

from __future__ import annotations

import shlex
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final

from kvhouse.files.compiling import compile_house
from kvhouse.files.errors import Invalid
from kvhouse.files.folder import merge, write_texts
from kvhouse.files.model import House
from kvhouse.files.revisions import Revision, hashes_of, revisions_after
from kvhouse.host.hosts import PROGRAMS, Options, name_of
from kvhouse.planning.kept_files import KeptFiles, Missed
from kvnode.cli.errors import CliError, Exit, complain
from kvnode.data.system.private_files import make_private_folder, write_private

LISTED: Final = 10


@dataclass
class CatchUp:
    """The names of the files to `write` and to `remove`, and of those with an edit that stands in the way."""

    write: list[str] = field(default_factory=list)
    remove: list[str] = field(default_factory=list)
    contested: list[str] = field(default_factory=list)


def plan_catch_up(own: Mapping[str, str], base: Revision | None, history: Sequence[Revision]) -> CatchUp:
    """Compare the hashes of a folder's files with the last revision. Pure."""
    applied = history[-1].files
    plan = CatchUp()
    since_base = history[history.index(base) :] if base is not None else history
    for name in sorted(own.keys() | applied.keys()):
        is_changed_elsewhere = base is None or not own or base.files.get(name) != applied.get(name)
        if own.get(name) == applied.get(name) or not is_changed_elsewhere:
            continue
        if name in own and all(revision.files.get(name) != own[name] for revision in since_base):
            plan.contested.append(name)
        elif name in applied:
            plan.write.append(name)
        else:
            plan.remove.append(name)
    return plan


def catch_up(kept: KeptFiles, house: House, absent_kinds: Collection[str]) -> CatchUp:
    """Bring the folder of a house up to date, and return what was done. Raises CliError if that would lose an edit."""
    if not kept.versions or (len(kept.versions) > 1 and house.texts):
        refuse_behind(kept, house, "nothing was exported")
        return CatchUp()
    latest = kept.versions[0].latest
    applied = kept.versions[0].plain_texts()
    base = kept.base(house.texts)
    plan = plan_catch_up(hashes_of(house.texts), base, kept.history)
    if plan.contested:
        _report_contested(kept, house, plan.contested)
        return CatchUp()
    texts = {name: text for name, text in house.texts.items() if name not in plan.remove}
    texts |= {name: applied[name] for name in plan.write}
    after = house
    if plan.write or plan.remove:
        try:
            sections = merge({str(kept.folder / name): text for name, text in texts.items()})
            after = compile_house(sections, absent_kinds=absent_kinds)
        except Invalid as error:
            if not house.texts:
                _write(kept, plan, texts)
                raise CliError(f"the applied files are restored, but this host cannot use them yet: {error}") from None
            why = f"the edits in {kept.folder} do not fit the files that were applied on {latest.host}"
            raise CliError(f"nothing was exported: {why}: {error}", Exit.REFUSED) from None
    if undone := _with_undone_changes(kept, after, base):
        _report_contested(kept, house, undone)
    if plan.write or plan.remove:
        _write(kept, plan, texts)
        if kept.note is not None:
            for permission in _new_permissions(kept.note.host, house, after):
                complain(f"the files now let {kept.note.host} run {permission}")
    for name in sorted(applied.keys() - texts.keys()):
        complain(f"{kept.folder / name} was deleted here, and stays so; an export to an empty folder has it")
    if kept.note is not None:
        kept.note.save(latest.id)
    return plan


def _write(kept: KeptFiles, plan: CatchUp, texts: Mapping[str, str]) -> None:
    make_private_folder(kept.folder)
    for name in plan.remove:
        (kept.folder / name).unlink()
    for name in plan.write:
        file = kept.folder / name
        if file.exists():
            write_texts({str(file): texts[name]}, {})
        else:
            write_private(file, texts[name].encode())


def _new_permissions(host: str, before: House, after: House) -> Iterator[str]:
    """Describe the agents that are newly listed under a host, or have another folder of programs."""
    old = Options.of(before, before.hosts[host]).agents if host in before.hosts else {}
    new = Options.of(after, after.hosts[host]).agents if host in after.hosts else {}
    listed = [root for root, item in after.hosts[host].agents.items() if item is not None] if new else []
    for agent in map(name_of, listed):
        programs = new[agent].get(PROGRAMS)
        if agent not in old or programs != old[agent].get(PROGRAMS):
            yield f"{agent} with the programs in {programs}" if programs else agent


def _report_contested(kept: KeptFiles, house: House, names: Sequence[str]) -> None:
    """Raise CliError if the folder is known to lack something."""
    files = ", ".join(str(kept.folder / name) for name in names)
    them = "it" if len(names) == 1 else "them"
    has_base = kept.base(house.texts) is not None
    if missed := kept.missed(house):
        if has_base:
            why = f"bringing it up to date would overwrite your edits in {files}"
            then = "repeat your edits"
        else:  # as after an upgrade from a release that kept no revisions
            why = f"no record shows whether {files} can be replaced without a loss"
            then = "compare the old with the new"
        how = f"move {them} out of the folder, export again, and {then}"
        raise CliError(f"nothing was exported: {_behind(kept, missed)}, and {why}; {how}", Exit.REFUSED)
    if kept.note is None and not has_base:
        complain(f"not replaced, because no record shows that this text was ever applied: {files}")


def _with_undone_changes(kept: KeptFiles, house: House, base: Revision | None) -> list[str]:
    """Return the edited files that were changed elsewhere and changed back, if `house` still lacks something.

    They may have got the first change by a copy, and would bring it back.
    """
    if base is None or not kept.missed(house):
        return []
    own = hashes_of(house.texts)
    applied = kept.versions[0].latest.files
    later = revisions_after(base, kept.versions)
    edited = [name for name in sorted(own) if own[name] != applied.get(name) == base.files.get(name)]
    return [name for name in edited if any(revision.files.get(name) != applied.get(name) for revision in later)]


def _behind(kept: KeptFiles, missed: Sequence[Missed]) -> str:
    hosts = " and ".join(sorted({change.host for change in missed}))
    return f"{kept.folder.absolute()} is behind what was applied on {hosts}"


def warn_behind(kept: KeptFiles, missed: Sequence[Missed]) -> None:
    """Say what an apply of the folder would undo."""
    if not missed:
        return
    complain(f"warning: {_behind(kept, missed)}, so applying it would")
    for change in missed[:LISTED]:
        complain(f"  {change.effect} {change.subject}")
    if len(missed) > LISTED:
        complain(f"  and undo {len(missed) - LISTED} more changes")


def refuse_behind(kept: KeptFiles, house: House, outcome: str, *, can_force: bool = False) -> None:
    """Raise CliError if a host's own folder has missed changes. Any other gets a warning, since a script may own it."""
    missed = kept.missed(house) if house.texts else []
    warn_behind(kept, missed)
    if not missed or kept.note is None:
        return
    if len(kept.versions) == 1:
        how = f"first run kv export {shlex.quote(str(kept.folder))}"
    else:
        how = f"first copy those changes from the files on {missed[0].host}"
    otherwise = ", or add --force to undo them" if can_force else ""
    raise CliError(f"{outcome}: this folder lacks newer changes; {how}{otherwise}", Exit.REFUSED)
