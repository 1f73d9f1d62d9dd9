"""A large building's start: ``python -m bench.house.hotel --help``. The method is in docs/reference/large-building.md.

* :mod:`.building`: the rooms, and the house file for them
* :mod:`.line`: the KNX line, and the guests who trigger its motion sensors
* :mod:`.controllers`: kvnode and Home Assistant, set up for the hotel; :mod:`.quota`: their share of a core
* :mod:`.run`: the events of one run
* :mod:`.results`: its figures, and the tables
"""
