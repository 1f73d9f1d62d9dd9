"""Decides which of several instances drives an agent, a bus or a binding."""
