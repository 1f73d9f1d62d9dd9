"""Keeps track of the secured telegrams that xknx has dropped, and says why.

KNX Data Secure encrypts the telegrams of single group addresses, over any connection. A receiver needs the key of the
address, must know the sender, and takes only rising sequence numbers. Secure routing encrypts whole frames instead, so
that without its key not even their addresses are known.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Any, Final, NamedTuple

from xknx.exceptions import CouldNotParseKNXIP, KNXSecureValidationError
from xknx.io.ip_secure import SecureGroup
from xknx.io.transport.udp_transport import UDPTransport
from xknx.knxip import KNXIPFrame, SecureWrapper, TimerNotify
from xknx.secure.data_secure import DataSecure
from xknx.secure.keyring import Keyring
from xknx.telegram import GroupAddress, Telegram
from xknx.telegram.apci import GroupValueRead, SecureAPDU

from kvagents.knx.config import Bus
from kvagents.knx.datapoints import address_text

_EXPORT_AGAIN: Final = "export the keyring from ETS again"


class _Dropped(NamedTuple):
    sender: str
    reason: str


class Unreadable:
    """The group addresses of one connection whose last telegram could not be read."""

    def __init__(self, bus: Bus, keyring: Keyring | None) -> None:
        self._bus: Final = bus
        self._has_keyring: Final = keyring is not None
        group_keys = {} if keyring is None else keyring.get_data_secure_group_keys()
        self._keyed: Final = {address.raw for address in group_keys}
        self._dropped: Final[dict[int, _Dropped]] = {}
        self._watchers: Final[list[Callable[[int | None], None]]] = []
        self._has_read_any = False
        self.routing_problem: str | None = None
        """The reason why no frame of the multicast group can be read."""

    def watch(self, on_change: Callable[[int | None], None]) -> Callable[[], None]:
        """Call back with each address whose reason changes, or None for routing. Returns the function to end this."""
        self._watchers.append(on_change)
        return partial(self._watchers.remove, on_change)

    def reason(self, address: int) -> str | None:
        """Return why an address cannot be read, or None."""
        dropped = self._dropped.get(address)
        return None if dropped is None else dropped.reason

    def missing_key(self, address: int) -> str | None:
        """Return the message for a secured address whose key is missing, or None if the keyring has it."""
        if address in self._keyed:
            return None
        secured = f"{address_text(address)} is encrypted with KNX Data Secure"
        if self._has_keyring:
            return f"{secured}, and the keyring has no key for it; link it to the tunnel, and {_EXPORT_AGAIN}"
        return f"{secured}; add keyring and keyring_password below {self._bus.host or 'routing'} in the secrets file"

    def refusal(self, address: int, *, is_secured: bool) -> str | None:
        """Return why the devices at an address would ignore a telegram from here, or None."""
        if is_secured or address in self._dropped:
            return self.missing_key(address)
        return self.routing_problem

    def on_read(self, address: int, sender: str) -> None:
        """Note a value that could be read. Without a key, only the same sender shows that the address is plain now."""
        self._has_read_any = True
        self._set_routing_problem(None)
        dropped = self._dropped.get(address)
        if dropped is None:
            return
        if address in self._keyed or sender == dropped.sender:
            del self._dropped[address]
            self._notify(address)

    def on_dropped(self, telegram: Telegram, data_secure: DataSecure | None) -> None:
        """Note a telegram that xknx has dropped."""
        if not isinstance(telegram.destination_address, GroupAddress):
            return
        address = telegram.destination_address.raw
        reason = self.missing_key(address)
        if reason is None and data_secure is not None:
            reason = _why_dropped(telegram, data_secure)
        if reason is not None and reason != self.reason(address):
            self._dropped[address] = _Dropped(str(telegram.source_address), reason)
            self._notify(address)

    def watch_routing(self, transport: UDPTransport) -> None:
        """Check the frames of a multicast group until a value has been read. xknx only logs those that it drops."""
        assert transport.multicast_listener is not None
        protocol: Any = transport.multicast_listener.get_protocol()

        def receive(data: bytes, source: tuple[str, int]) -> None:
            if not self._has_read_any and source != transport.local_addr_assigned:
                with suppress(CouldNotParseKNXIP):
                    self._check_frame(KNXIPFrame.from_knx(data)[0], transport)
            transport.data_received_callback(data, source)

        protocol.data_received_callback = receive

    def _check_frame(self, frame: KNXIPFrame, transport: UDPTransport) -> None:
        if not isinstance(frame.body, (SecureWrapper, TimerNotify)):
            return
        if not isinstance(transport, SecureGroup):
            advice = "give the bus secure: true, with its keyring in the secrets file"
            self._set_routing_problem(f"the KNX routers use KNX IP Secure; {advice}")
            return
        try:
            if isinstance(frame.body, TimerNotify):
                transport.secure_timer.verify_timer_notify_mac(frame.body)
            else:
                transport.decrypt_frame(frame)
        except KNXSecureValidationError:
            self._set_routing_problem("the backbone_key or keyring in the secrets file is not that of the KNX routers")
        else:
            self._has_read_any = True
            self._set_routing_problem(None)

    def _set_routing_problem(self, problem: str | None) -> None:
        if problem != self.routing_problem:
            self.routing_problem = problem
            self._notify(None)

    def _notify(self, address: int | None) -> None:
        for on_change in tuple(self._watchers):
            on_change(address)


def _why_dropped(telegram: Telegram, data_secure: DataSecure) -> str | None:
    """Explain why a telegram was dropped although its address has a key. Returns None if no value was lost."""
    payload = telegram.payload
    subject = f"a telegram from {telegram.source_address} to {telegram.destination_address}"
    if isinstance(payload, GroupValueRead):
        return None
    if not isinstance(payload, SecureAPDU):
        return f"{subject} is not encrypted, although the address has a key; secure its sender, or {_EXPORT_AGAIN}"
    last_number = data_secure._individual_address_table.get(telegram.source_address)  # xknx has no public accessor
    if last_number is None:
        return f"{subject} is encrypted, but the keyring does not know that sender; {_EXPORT_AGAIN}"
    number = int.from_bytes(payload.secured_data.sequence_number_bytes)
    if number == last_number:
        return None  # the bus has repeated it
    if number < last_number:
        return f"{subject} has an old sequence number; if that device has been reset, {_EXPORT_AGAIN}"
    return f"{subject} is encrypted with another key; {_EXPORT_AGAIN}"
