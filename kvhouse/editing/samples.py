"""Removes the samples of ``kv init`` from a house's files, so that they cannot act on real values of the same name."""

from __future__ import annotations

import re
from collections.abc import Mapping
from importlib.resources import files
from typing import Final

from kvhouse.editing.exporting import value_edits
from kvhouse.editing.renaming import Edit, edited, items_in
from kvhouse.files.folder import Item, merge
from kvnode.client import ABSENT

_COMMENT: Final = re.compile(r"^ *# (These have no device yet|The page shows these two samples).*\n", re.MULTILINE)


def starter_text() -> str:
    """Return the house that ``kv init`` writes, with ``ZONE`` in place of the time zone."""
    return (files("kvhouse") / "starter.yaml").read_text(encoding="utf-8")


def samples_in(texts: Mapping[str, str]) -> list[Item]:
    """Return the sample rule if it is unchanged, and the unchanged sample values unless another rule may need them."""
    starter = merge({"house.yaml": starter_text()}).items
    own = merge(texts).items
    rules = _unchanged(own["rules"], starter["rules"])
    if len(rules) < len(own["rules"]):
        return rules
    return rules + _unchanged(own["values"], starter["values"])


def _unchanged(own: Mapping[str, Item], samples: Mapping[str, Item]) -> list[Item]:
    return [own[name] for name, sample in samples.items() if name in own and own[name].value == sample.value]


def without_samples(texts: Mapping[str, str]) -> dict[str, str]:
    """Return the files without the items of :func:`samples_in`."""
    places = {item.where for item in samples_in(texts)}
    changed = dict(texts)
    for file in {place.file for place in places}:
        edits: list[Edit] = []
        for section, key, node in items_in(texts[file]):
            if (file, key.start_mark.line + 1, key.value) in places:
                edits += value_edits(texts[file], section, key, node, before=None, after=ABSENT)
        changed[file] = _COMMENT.sub("", edited(texts[file], sorted(edits)))
    return changed
