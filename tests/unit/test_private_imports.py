"""The import contract about private modules."""

from __future__ import annotations

import pytest
from grimp import ImportGraph

from tests.support.private_imports import private_imports


@pytest.mark.parametrize(
    ("importer", "imported", "is_allowed"),
    [
        ("app.data", "app.data._weeks", True),
        ("app.data.points", "app.data._weeks", True),
        ("app.data.text.times", "app.data._weeks", True),
        ("app.node", "app.data.points", True),
        ("app.node", "app.data.__main__", True),
        ("app.node", "app.data._weeks", False),
        ("app.database", "app.data._weeks", False),
        ("app.data.points", "app.data.text._times", False),
        ("app.node", "app.data._inner.weeks", False),
    ],
)
def test_only_its_own_package_imports_a_private_module(importer: str, imported: str, is_allowed: bool) -> None:
    graph = ImportGraph()
    graph.add_import(importer=importer, imported=imported)
    assert private_imports(graph) == ([] if is_allowed else [f"{importer} -> {imported}"])
