"""Holds the inputs of the rules, and the state of each. Pure."""
