"""A large building's start: ``python -m bench.house.hotel --help``. The method is in docs/reference/large-building.md.

* :mod:`.building`: the rooms, and the house file for them
"""
