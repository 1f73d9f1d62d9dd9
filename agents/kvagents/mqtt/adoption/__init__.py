"""From the announcements of devices to entries of the ``mqtt`` agent.

Tasmota and Shelly describe themselves in their own ways. :mod:`.tasmota` and :mod:`.shelly` translate that into the
settings of Home Assistant's entities, with two additions: a state topic may be a list, and ``refresh`` lists messages
that make the device report its state. :mod:`.devices` groups all entities into devices, and :mod:`.entries` plans their
entries. These are pure; :mod:`.discoverer` is the agent's binding that uses them.
"""
