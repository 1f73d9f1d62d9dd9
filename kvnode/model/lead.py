"""The entries below ``@.lead``, in which the owner says where the lead should be. Pure."""

from __future__ import annotations

from typing import Final

from kvnode.core.path import Path

LEAD: Final = Path(("@", "lead"))
PREFERRED: Final = LEAD / ("preferred",)
"""``@.lead.preferred.HOST`` is true for each host with ``lead: prefer`` in the house file."""
CHOSEN: Final = LEAD / ("chosen",)
"""The name of the host that ``kv cluster lead`` has chosen, under a lease."""
BAD_LINK: Final = "bad_link"
"""The error code for a host that loses packets, or misses a device that another host reaches."""
