"""Checks that the optional dependencies of a command are installed."""

from importlib.util import find_spec
from typing import Final

import asyncclick as click

LIBRARIES: Final = {"schedule": "highspy"}


def require(*extras: str) -> None:
    """Raises ClickException unless these extras are installed."""
    if missing := [extra for extra in extras if find_spec(LIBRARIES[extra]) is None]:
        raise click.ClickException(f"a library is missing: pip install 'kvnode[{','.join(missing)}]'")
