"""Installs packages as ``pip install ARGUMENTS`` would, but with uv, which takes a fraction of the time.

uv does not read pip's configuration, so its settings are translated. Exits non-zero if one has no translation, or if uv
fails; the Makefile then uses pip.
"""

from __future__ import annotations

import ast
import os
import subprocess
import sys

PIP = [sys.executable, "-m", "pip", "--disable-pip-version-check"]
SECTIONS = ("global", "install", ":env:")
"""Later ones override earlier ones."""
VARIABLES = {
    "build-constraint": "UV_BUILD_CONSTRAINT",
    "cert": "SSL_CERT_FILE",
    "constraint": "UV_CONSTRAINT",
    "default-timeout": "UV_HTTP_TIMEOUT",
    "extra-index-url": "UV_EXTRA_INDEX_URL",
    "find-links": "UV_FIND_LINKS",
    "index-url": "UV_DEFAULT_INDEX",
    "timeout": "UV_HTTP_TIMEOUT",
}
"""Variables, not options, because a URL may hold a password."""
IRRELEVANT = ("break-system-packages", "disable-pip-version-check", "progress-bar", "root-user-action")


def pip_settings() -> dict[str, str]:
    """Return the settings that apply to ``pip install``."""
    lines = subprocess.check_output([*PIP, "config", "list"], text=True).splitlines()
    settings = {}
    for section in SECTIONS:
        for line in lines:
            if line.startswith(f"{section}."):
                name, _, value = line.removeprefix(f"{section}.").partition("=")
                settings[name] = ast.literal_eval(value)
    return settings


def uv_variables(settings: dict[str, str]) -> dict[str, str]:
    """Return the variables with which uv looks where pip does."""
    variables = {"UV_INDEX_STRATEGY": "unsafe-best-match"}  # pip's rule: the best version in any index
    for name, value in settings.items():
        if name in VARIABLES:
            separator = "," if name == "find-links" else " "
            variables[VARIABLES[name]] = separator.join(value.split())
        elif name not in IRRELEVANT:
            sys.exit(f"make: pip's setting {name} cannot be passed to uv")
    return variables


def main() -> int:
    """Install uv, and then the packages."""
    variables = uv_variables(pip_settings())
    if status := subprocess.call([*PIP, "install", "--quiet", "--only-binary=uv", "uv"]):
        return status
    install = [sys.executable, "-m", "uv", "pip", "install", "--no-config", "--python", sys.executable]
    return subprocess.call([*install, *sys.argv[1:]], env=os.environ | variables)


if __name__ == "__main__":
    sys.exit(main())
