"""Connects the engine to the tree.

``runner`` steps the engine, ``intake`` feeds it, and ``outbox`` sends its writes.
"""
