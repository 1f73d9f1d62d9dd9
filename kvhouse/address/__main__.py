"""``python -m kvhouse.address ADDRESS NODE``, as ``kv up --install`` runs it."""

import sys

from kvhouse.address.keeper import launch

sys.exit(launch(*sys.argv[1:]).run())
