"""Draws a sample from all mutations that mutmut's operators make in the deciding code, each with the same chance."""

from __future__ import annotations

import difflib
import hashlib
import json
import random
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import libcst
import mutmut
from mutmut.mutation.file_mutation import NEVER_MUTATE_FUNCTION_CALLS
from mutmut.mutation.mutators import mutation_operators

from tests.mutants.scope import DECIDING, ROOT, files

MUTABLE = (libcst.BaseExpression, libcst.BaseSmallStatement, libcst.BaseCompOp, libcst.ComparisonTarget, libcst.Match)
"""The kinds of node for which mutmut has operators. Offering it the others would only take time."""
CONTEXT_LINES = 3


@dataclass(frozen=True)
class Mutant:
    """A mutation at `line`, as a piece of text before and after, so that it outlasts edits elsewhere in the file."""

    file: str
    line: int
    before: str
    after: str
    lines_of_context: int

    @classmethod
    def between(cls, file: str, source: str, mutated: str) -> Mutant:
        old = source.splitlines(keepends=True)
        new = mutated.splitlines(keepends=True)
        changes = [change for change in difflib.SequenceMatcher(None, old, new).get_opcodes() if change[0] != "equal"]
        _, first, _, _, _ = changes[0]
        _, _, old_end, _, new_end = changes[-1]
        start = max(0, first - CONTEXT_LINES)
        before = "".join(old[start : old_end + CONTEXT_LINES])
        after = "".join(new[start : new_end + CONTEXT_LINES])
        return cls(file, first + 1, before, after, first - start)

    def applied_to(self, source: str) -> tuple[str, int] | None:
        """Return the mutated source and the mutation's present line, or None if that code has changed."""
        offsets = {}
        offset = source.find(self.before)
        while offset >= 0:
            offsets[source.count("\n", 0, offset) + self.lines_of_context + 1] = offset
            offset = source.find(self.before, offset + 1)
        if not offsets:
            return None
        line = min(offsets, key=lambda candidate: abs(candidate - self.line))
        offset = offsets[line]
        return source[:offset] + self.after + source[offset + len(self.before) :], line

    def diff(self) -> str:
        lines = list(difflib.unified_diff(self.before.splitlines(), self.after.splitlines(), lineterm=""))
        return "\n".join(lines[3:])


def mutations(node: libcst.CSTNode) -> Iterator[tuple[libcst.CSTNode, libcst.CSTNode]]:
    """Yield each node with each of its replacements. Unlike ``mutmut run``, include properties and constants."""
    match node:
        case libcst.Annotation() | libcst.Decorator():
            return
        case libcst.Call(func=libcst.Name(value=name)) if name in NEVER_MUTATE_FUNCTION_CALLS:
            return
    if isinstance(node, MUTABLE):
        for kind, _, operator in mutation_operators:
            if isinstance(node, kind):
                yield from ((node, replacement) for replacement in operator(node))
    for child in node.children:
        yield from mutations(child)


def _counts(work: Path) -> dict[str, int]:
    """Count the mutations of each file. Only files that have changed are parsed."""
    cache = work / f"counts-{mutmut.__version__}.json"
    known = json.loads(cache.read_text()) if cache.exists() else {}
    counts = {}
    for file in files(DECIDING):
        source = (ROOT / file).read_text()
        digest = hashlib.sha256(source.encode()).hexdigest()
        if digest not in known:
            known[digest] = len(list(mutations(libcst.parse_module(source))))
        counts[file] = known[digest]
    cache.write_text(json.dumps(known))
    return counts


def draw(seed: int, size: int, work: Path) -> list[Mutant]:
    counts = _counts(work)
    population = [(file, index) for file, count in counts.items() for index in range(count)]
    print(f"drawing {size} of {len(population)} mutations in {len(counts)} files", flush=True)
    chosen = random.Random(seed).sample(population, size)
    mutants = {}
    for file in {file for file, _ in chosen}:
        module = libcst.parse_module((ROOT / file).read_text())
        possible = list(mutations(module))
        for index in (index for name, index in chosen if name == file):
            mutated = module.deep_replace(*possible[index])
            mutants[file, index] = Mutant.between(file, module.code, mutated.code)
    return [mutants[key] for key in chosen]
