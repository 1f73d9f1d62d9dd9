"""The fixtures of the bill's tests."""

from tests.agents.energy.bill.records import anyio_backend, records
from tests.agents.series.conftest import zone

__all__ = ["anyio_backend", "records", "zone"]
