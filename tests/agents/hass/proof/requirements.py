"""Prints what Home Assistant's default integrations and MQTT need. Run by the interpreter that has `homeassistant`.

With ``--skip-pip`` it installs nothing itself, and the package names only the requirements of its core.
"""

import json
import sys
from pathlib import Path

import homeassistant
from homeassistant import bootstrap

COMPONENTS = Path(homeassistant.__file__).parent / "components"
WANTED = {"mqtt", "api", "config", "history", "lovelace", "onboarding", "websocket_api", "isal", "demo", "knx"}
"""Beside the defaults. Integrations of the Supervisor are imported by mqtt though they are not used."""
LEFT_OUT = ("pymicro-vad", "pyspeex-noise")
"""For voice assistants. They are slow to compile."""
AT_MOST = ("knx", "xknx", "home-assistant-frontend")
"""An index may lack the newest releases of these, and the ones before them do for the proofs."""


def main():
    todo, seen, needed = {*bootstrap.DEFAULT_INTEGRATIONS, *bootstrap.CORE_INTEGRATIONS, *WANTED}, set(), set()
    while todo:
        name = todo.pop()
        seen.add(name)
        manifest = json.loads((COMPONENTS / name / "manifest.json").read_text())
        needed.update(manifest.get("requirements", []))
        todo |= set(manifest.get("dependencies", [])) - seen
    needed.update(json.loads((COMPONENTS / "hassio" / "manifest.json").read_text())["requirements"])
    needed = {name.replace("==", "<=") if name.startswith(AT_MOST) else name for name in needed}
    sys.stdout.write("\n".join(sorted(one for one in needed if not one.startswith(LEFT_OUT))) + "\n")


main()
