"""Decides between rules that set one device, and makes the commands. Pure.

``arbiter`` picks a bid, ``outputs`` makes the command, and ``reconciler`` follows the device's answer.
"""
