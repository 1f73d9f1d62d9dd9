"""1-Wire without hardware, for tests and demonstrations.

The devices in ``chips``, ``chips_io`` and ``chips_more`` respond to the bytes that a bus master sends. Two things
build on them: a simulated owserver (protocol in ``server``, paths in ``tree``), run by ``kv agent
simulate onewire``; and the emulated bus masters ``ha7e`` and ``ds9097``, which a real owserver sees as
adapters on a serial line (``serial``).
"""
