"""Presence: decides who is at home. The ``inv`` agent runs it, since phones are hosts of its inventory.

``person`` reads a person's entry, and combines their sources into one answer. ``phones`` finds a phone on the network,
through the kernel's tables in ``lan``, and ``owntracks`` reads the reports of that app. ``household`` connects all of
them to the tree.
"""
