"""The option ``--compose``, with which a command prepares a machine for containers."""

from __future__ import annotations

import os
from pathlib import Path
from typing import TYPE_CHECKING, Final

import asyncclick as click

from kvnode.cli.errors import usage

if TYPE_CHECKING:
    from kvnode.service.compose_setup import Setup

compose_option: Final = click.option(
    "--compose",
    type=click.Path(file_okay=False, path_type=Path),
    metavar="DIR",
    help="Run containers, from the Compose files in this folder or clone. Needed only once.",
)


def plan_containers(folder: Path, name: str | None, data: str | None, *, user: bool | None) -> Setup:
    """Plan the machine's settings, and lead the rest of this command to its containers. Raises ServiceError."""
    from kvnode.service.compose_setup import Setup

    if user is False:
        raise usage("--compose cannot be combined with --system; containers belong to a user")
    setup = Setup.plan(folder, name, data)
    os.environ.update(setup.variables)
    return setup
