"""Of an agent's option and an edit in the tree, the newer one wins."""

import pytest

from kvagents.framework.running.start_options import apply_options
from kvnode.core.path import Path
from tests.harness.served import served_client

ROOT = Path.parse("agent.onewire.house")


@pytest.mark.anyio
async def test_an_edit_survives_restarts_until_its_option_changes(caplog: pytest.LogCaptureFixture) -> None:
    async with served_client() as (_, kv):

        async def start(**options: str) -> dict[str, str]:
            await apply_options(kv, ROOT, options)
            return (await kv.get(ROOT)).value

        await start(server="old", dest="home")
        assert (await kv.get("@.claims.onewire.house.options")).value["server"] == "d6d13014ef18"
        await kv.update(ROOT, {"server": "edited"})
        assert await start(server="old", dest="garden") == {"server": "edited", "dest": "garden"}
        assert "--server is ignored" in caplog.text
        assert await start(server="new") == {"server": "new", "dest": "garden"}
        assert "--server replaces" in caplog.text
        await kv.delete(ROOT)
        assert await start(server="new") == {"server": "new"}
