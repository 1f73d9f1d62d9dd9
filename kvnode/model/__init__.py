"""The meaning of the values in a building's tree: points, devices, holds and weeks.

To the store, a value is bytes at a path. A *point* is such a value with its descriptions below ``@``. Its agent
declares where it comes from and where its commands go (``sources``), and people add a name and a room (``about``).
``points`` joins these entries. From them, ``quality`` judges how far a value can be trusted, and ``device_model`` finds
the points that form one device. For an output, ``holds`` defines whose command prevails, and ``outcomes`` records what
became of it. ``weeks`` are schedules, and ``hosts``, ``lead`` and ``health`` are the entries about the hosts.

Nodes, clients and agents all use these modules, so they reach the same answer from the same entries. None of the
modules reads the tree itself: the caller passes the entries in.

Plug-ins and other programs should need only these:

============ ===================================================================================
module       contents
============ ===================================================================================
points       ``Points``, ``Point``: what a value is, and where its commands go
quality      ``Verdict``, ``judge``: how far a value can be trusted
outcomes     ``Outcome``, ``Result``: what became of a command
device_model ``find_devices``, ``Devices``, ``Device``, ``Part``: the points that belong together
sources      ``Source``, ``Quality``: the declaration of a point
kinds        ``kind``, ``kinds``, ``device_types``: the catalogue
units        ``conversion`` between units
============ ===================================================================================
"""
