"""Brings the entities of a Home Assistant into the tree, through its WebSocket API.

``parts`` says how an entity's state and services correspond to points, ``entries`` turns chosen entities into
configuration, and ``config`` reads that back; they are pure. ``api`` is the connection, ``states`` keeps the states
current, ``bindings`` does the agent's work, and ``command`` is ``kv hass adopt``.
"""
