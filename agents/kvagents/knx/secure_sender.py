"""The agent as a sender of KNX Data Secure: its individual address, and its sequence numbers.

A secured device silently ignores a sender that ETS has not linked to it, and any sequence number that is not higher
than the last one from that sender.
"""

from __future__ import annotations

from collections import defaultdict
from datetime import UTC, datetime, timedelta
from typing import Final

from xknx.io.const import DEFAULT_INDIVIDUAL_ADDRESS
from xknx.secure.data_secure import DataSecure
from xknx.secure.keyring import InterfaceType, Keyring
from xknx.telegram import IndividualAddress

from kvagents.knx.datapoints import address_text

EPOCH: Final = datetime(2018, 1, 5, tzinfo=UTC)
"""ETS and xknx begin their sequence numbers with the milliseconds since this time."""


def routing_sender(keyring: Keyring) -> IndividualAddress | None:
    """Return the interface for which a keyring was exported. Among several, one may belong to another controller."""
    linked = [interface for interface in keyring.interfaces if interface.group_addresses]
    candidates = [interface for interface in linked if interface.type is InterfaceType.BACKBONE] or linked
    return candidates[0].individual_address if len(candidates) == 1 else None


class SenderLinks:
    """The senders that a keyring links to each secured group address."""

    def __init__(self, keyring: Keyring) -> None:
        self._secured: Final = {address.raw for address in keyring.get_data_secure_group_keys()}
        self._interfaces: Final = {interface.individual_address for interface in keyring.interfaces}
        self._devices: Final = {device.individual_address for device in keyring.devices} - self._interfaces
        self._senders: Final = defaultdict[int, set[IndividualAddress]](set)
        for interface in keyring.interfaces:
            for address, senders in interface.group_addresses.items():
                self._senders[address.raw] |= {interface.individual_address, *senders}

    def problem(self, sender: IndividualAddress, address: int) -> str | None:
        """Return why the devices at an address ignore a sender, or None. A keyring lists only links of interfaces."""
        if address not in self._secured or sender in self._senders[address] or sender in self._devices:
            return None
        if not self._interfaces and sender != DEFAULT_INDIVIDUAL_ADDRESS:
            return None
        linked = sorted(map(str, self._senders[address] & self._interfaces))
        example = f", such as {linked[0]}" if linked else ""
        return (
            f"the sender {sender} is not linked to the secured address {address_text(address)}; link it in ETS and "
            f"export the keyring again, or give the secrets an individual_address that is linked{example}"
        )


def advance_sequence(data_secure: DataSecure, sender: IndividualAddress, now: datetime) -> None:
    """Raise the next sequence number above those that another lead may have used with the same address.

    Each lead follows the clock. One whose clock is ahead may have been heard: from the first call on, xknx
    authenticates the telegrams from `sender`, and notes their numbers. It has no public accessors for this.
    """
    heard = data_secure._individual_address_table.setdefault(sender, 0)
    by_clock = (now - EPOCH) // timedelta(milliseconds=1)
    data_secure._sequence_number_sending = max(data_secure._sequence_number_sending, heard + 1, by_clock)
