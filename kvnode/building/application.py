"""The building as the application of a node; see :mod:`kvnode.node.application`."""

from __future__ import annotations

from typing import Final

from kvnode.node.driver import Driver

from .access.policy import HouseholdPolicy
from .access.protection_keeper import ProtectionKeeper
from .health.contributor import HouseHealth
from .write_check import HouseWriteCheck


class Building:
    """Attaches the house's rights, checks and health to the node of `driver`."""

    def __init__(self, driver: Driver) -> None:
        self.access: Final = HouseholdPolicy(driver)
        self.writes: Final = HouseWriteCheck(driver.replica.state, self.access.devices)
        driver.on_notify(self.writes.points.on_changes)
        self.health: Final = HouseHealth(driver)
        if driver.replica.state.view is None:
            ProtectionKeeper(driver)
