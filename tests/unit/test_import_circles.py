"""No modules import each other in a circle. Imports inside functions and for type checkers count too."""

from __future__ import annotations

from graphlib import CycleError, TopologicalSorter

import grimp
import pytest


@pytest.mark.slow
def test_imports_form_no_circle() -> None:
    graph = grimp.build_graph("kvnode", "kvhouse", "kvagents", cache_dir=None)
    imports = {name: graph.find_modules_directly_imported_by(name) for name in graph.modules}
    assert len(imports) > 1000
    try:
        TopologicalSorter(imports).prepare()
    except CycleError as error:
        pytest.fail(" imports ".join(reversed(error.args[1])))
