"""Keeps the author of a write truthful. Pure.

An author is a label that a client chooses, such as ``kv`` or ``backup script``. People read it as a name, and outputs
take it for a person's or a program's. So a node replaces a label that poses as someone else by the name of the user,
and marks all that a program's user writes. A child's writes get that mark too: they then give way to holds, and do not
keep the rules away as a manual change does.
"""

from __future__ import annotations

import re

from kvnode.model.holds import DEVICE, as_program, is_automatic
from kvnode.model.outcomes import unmarked
from kvnode.security.rights import STATUS, WRITE, Rights
from kvnode.security.statements import USER
from kvnode.security.trustset import TrustSet


def signed(author: str, user: str, rights: Rights, trust: TrustSet) -> str:
    """Return the author to record for a write of `user` that claims to be by `author`."""
    label = unmarked(author)
    others = {name.casefold() for name in trust.names(USER) if name != user}
    if rights.is_child or (label != user and _poses(label, others, rights)):
        author = user + author.removeprefix(label)
    return marked(author, rights)


def marked(author: str, rights: Rights) -> str:
    """Mark the author of a program's or a child's write, which never counts as a manual change."""
    return as_program(author) if rights.is_program or rights.is_child else author


def _poses(label: str, others: set[str], rights: Rights) -> bool:
    words = _words(label)
    if "/" not in label:
        return label == DEVICE or any(_begins_with(words, name) for name in others)
    if rights.operator or rights.may((*STATUS, *re.split(r"[/.]", label)[:2]), WRITE):
        return False  # its own name as an agent; a broker is an operator, and names its clients
    if "-".join(words[:2]) in others:
        return True
    return not rights.is_agent and (is_automatic(label) or not others.isdisjoint(words))


def _words(text: str) -> list[str]:
    return re.findall(r"[\w-]+", text.casefold())


def _begins_with(words: list[str], name: str) -> bool:
    name_words = _words(name)
    return bool(name_words) and words[: len(name_words)] == name_words
