"""Make docs/web.png and docs/pictures/web from the family's house in tests/family.

Needs what its stories need, and fonts-inter.
"""

from __future__ import annotations

import os
import shutil
import sys
import tempfile
from base64 import b64encode
from pathlib import Path

from tests.family.stories.guided_tour import PICTURES
from tests.family.test_family import live
from tests.support.browser import launch
from tests.support.programs import NODE_MODULES, PATH

PICTURE = Path(__file__).parent / "web.png"
TASKS = Path(__file__).parent / "pictures/web"
VIEWS = ("home-desktop", "home-phone", "lamp-phone")
LAYOUT = """<style>img {{ object-fit: none; object-position: top; }}</style>
<body style="margin: 0; padding: 8px; display: flex; gap: 24px; align-items: center">
<img src="{}" style="border: 1px solid #c5ced2; border-radius: 14px" width="1280" height="846">
<img src="{}" style="border: 8px solid #364244; border-radius: 30px" width="390" height="832">
<img src="{}" style="border: 8px solid #364244; border-radius: 30px" width="390" height="832">"""


def compose(folder: Path) -> None:
    """Put the story's screenshots side by side."""
    urls = [f"data:image/png;base64,{b64encode((folder / f'{view}.png').read_bytes()).decode()}" for view in VIEWS]
    with launch() as browser:
        page = browser.new_page(viewport={"width": 2158, "height": 864})
        page.set_content(LAYOUT.format(*urls))
        page.screenshot(path=PICTURE, omit_background=True)
    print(f"wrote {PICTURE.name}, {PICTURE.stat().st_size} bytes")


def collect(folder: Path) -> None:
    """Replace the pictures of the everyday tasks by those in `folder`."""
    shutil.rmtree(TASKS, ignore_errors=True)
    TASKS.mkdir()
    for name in PICTURES:
        picture = shutil.copyfile(folder / f"{name}.png", TASKS / f"{name}.png")
        print(f"wrote {picture.name}, {picture.stat().st_size} bytes")


def main() -> None:
    """Run each story in a house of its own, and write its pictures."""
    os.environ["PATH"] = PATH
    os.environ["NODE_PATH"] = str(NODE_MODULES)
    for story, write in (("guided_tour", collect), ("home_screen", compose)):
        with tempfile.TemporaryDirectory() as folder:
            done = live(1, story, SCREENSHOTS=folder)
            if done.returncode:
                sys.exit(done.stderr)
            write(Path(folder))


if __name__ == "__main__":
    main()
