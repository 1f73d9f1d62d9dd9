"""Print the libraries that some extras need: python3 libraries.py pyproject.toml knx,serial

The Dockerfile installs them before it copies the source, so this needs only the standard library.
"""

from __future__ import annotations

import sys
import tomllib
from collections.abc import Iterator, Mapping
from pathlib import Path


def libraries(extras: Mapping[str, list[str]], names: str) -> Iterator[str]:
    """Yield the requirements of the extras in `names`, and of those that they include. Exits for an unknown name."""
    for name in map(str.strip, names.split(",")):
        if name not in extras:
            sys.exit(f"there is no extra {name!r}; choose from {', '.join(sorted(extras))}")
        for requirement in extras[name]:
            if requirement.startswith("kvnode["):
                yield from libraries(extras, requirement.removeprefix("kvnode[").removesuffix("]"))
            else:
                yield requirement


def main() -> None:
    """The command line."""
    project = tomllib.loads(Path(sys.argv[1]).read_text(encoding="utf-8"))["project"]
    requirements = set(project["dependencies"])
    for names in sys.argv[2:]:
        requirements.update(libraries(project["optional-dependencies"], names))
    sys.stdout.writelines(f"{requirement}\n" for requirement in sorted(requirements))


if __name__ == "__main__":
    main()
