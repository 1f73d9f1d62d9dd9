"""The server's side of the Apple Home page."""

from typing import Any, Final

import segno

from kvagents.framework import ask
from kvnode.client import Client


async def setup(client: Client, arguments: dict[str, Any]) -> dict[str, Any]:
    """Return the setup code, with the rows of its QR code. Raises Failed."""
    async with ask(client, f"homekit/{arguments.get('name')}", "setup", {}) as parts:
        found = await anext(parts)
    return {"code": found["code"], "rows": [list(row) for row in segno.make_qr(found["link"], error="m").matrix]}


CALLS: Final = {"setup": setup}
