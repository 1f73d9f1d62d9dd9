"""Runs rules in virtual time, on simulated or recorded values.

``virtual`` drives the engine, and ``replay`` runs recorded history through it.
"""
