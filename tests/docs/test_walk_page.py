"""Follow how-to/add-a-page.md in a browser."""

from __future__ import annotations

import runpy
import tomllib
from pathlib import Path

import pytest
from playwright.sync_api import Browser

from kvnode.testing.processes import NodeProcess
from tests.agents.conftest import node
from tests.agents.web.server import WebProcess
from tests.docs.walk import Walk
from tests.support.browser import Tab, chromium, expect, new_tab, tab, web

__all__ = ["chromium", "node", "tab", "web"]
pytestmark = [pytest.mark.proof, pytest.mark.needs("chromium"), pytest.mark.timeout(600)]


def install(walk: Walk) -> Path:
    """Lay out the package as pip would, and return the page's module."""
    ((group, entries),) = tomllib.loads(walk.blocks("toml")[0])["project"]["entry-points"].items()
    for name, text in {
        "my_boiler/page/__init__.py": walk.blocks("python")[0],
        "my_boiler/page/page.js": walk.blocks("js")[0],
        "my_boiler-1.dist-info/METADATA": "Name: my-boiler\nVersion: 1\n",
        "my_boiler-1.dist-info/entry_points.txt": f"[{group}]\nboiler = {entries['boiler']}\n",
    }.items():
        file = walk.folder / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)
    return walk.folder / "my_boiler/page/page.js"


def test_the_example_page(chromium: Browser, node: NodeProcess, web: WebProcess, tmp_path: Path) -> None:
    module = install(Walk("add-a-page", tmp_path))
    with (
        WebProcess(node.address, "--develop", folder=tmp_path, env={"PYTHONPATH": str(tmp_path)}) as server,
        new_tab(chromium, server.url) as opened,
    ):
        page = opened.open("#/boiler")
        web.write({"home.hall.temp": 19, "home.boiler.flow": 55})
        expect(page.locator("main h1")).to_have_text("Boiler")
        expect(page.locator("main .card p")).to_have_text(["home.boiler.flow 55"])
        expect(page.get_by_role("link", name="home.boiler.flow")).to_be_visible()
        opened.check("boiler")
        module.write_text(module.read_text().replace("<h1>", "<h1>Edited "))
        page.reload()
        expect(page.locator("main h1")).to_contain_text("Edited")


def test_the_example_test(tab: Tab, web: WebProcess, tmp_path: Path) -> None:
    example = tmp_path / "example.py"
    example.write_text(Walk("add-a-page", tmp_path).blocks("python")[1])
    runpy.run_path(str(example))["test_a_light_is_switched_by_keyboard"](tab, web)
