"""The server's side of the trial's page."""

from typing import Any, Final

from kvagents.rules.trial.report import read_report
from kvnode.client import Client


async def report(client: Client, arguments: dict[str, Any]) -> dict[str, Any]:
    """Return the report, as far as the user may read the rules."""
    return (await read_report(client)).value()


CALLS: Final = {"report": report}
