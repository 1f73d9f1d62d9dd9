"""Lets Home Assistant show and control values in the tree, through MQTT discovery.

The agent does not speak MQTT itself: a discovery message is an entry below ``mqtt.homeassistant``, which brokers
serve as a retained message. ``values``, ``components``, ``devices`` and ``changes`` are pure: they derive the
desired entries from the tree, and the steps to reach them. ``agent`` is the glue, ``command`` is ``kv hass``.

The other direction, from Home Assistant into the tree, is in ``adopted``.
"""
