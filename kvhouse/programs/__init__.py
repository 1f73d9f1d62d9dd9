"""Turns the description of a program into the call that runs it, also for the house's own programs."""
