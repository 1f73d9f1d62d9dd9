"""Converts the Modbus descriptions of other programs into ours. Pure."""
