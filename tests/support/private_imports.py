"""A contract for import-linter: a module or package whose name begins with ``_`` is for the package around it."""

from __future__ import annotations

from typing import Any

from grimp import ImportGraph
from importlinter import Contract, ContractCheck, output


def private_imports(graph: ImportGraph) -> list[str]:
    """Describe each import of a private module from outside its package."""
    violations = []
    for module in sorted(graph.modules):
        owner = _owner_of(module)
        if owner is None:
            continue
        for importer in sorted(graph.find_modules_that_directly_import(module)):
            if not f"{importer}.".startswith(f"{owner}."):
                violations.append(f"{importer} -> {module}")
    return violations


def _owner_of(module: str) -> str | None:
    """Return the package to which a module is private, or None if it is public."""
    package, _, name = module.rpartition(".")
    if not package:
        return None
    if name.startswith("_") and not name.endswith("__"):
        return package
    return _owner_of(package)


class PrivateModules(Contract):
    def check(self, graph: ImportGraph, verbose: bool, **options: Any) -> ContractCheck:
        violations = private_imports(graph)
        return ContractCheck(kept=not violations, metadata={"violations": violations})

    def render_broken_contract(self, check: ContractCheck) -> None:
        for violation in check.metadata["violations"]:
            output.print_error(violation, bold=False)
        output.print_error("Give the module a public name, or import what its package offers.", bold=False)
