"""Finds the devices of a house among its points. Pure.

People have lamps, blinds and remotes, and the tree has points. :func:`find_devices` is the only place that decides
which points are one device, what it is called, and what its parts are for. Pages, Apple Home, rules and commands all
use its answer.

A person's annotations in ``@.about`` come first, then what the agents declare in ``@.sources``. Guesses from names come
last, and each device lists those that were made for it. Of two points that it cannot tell apart, it picks neither.

=========== ==========================================================================================
module      decides
=========== ==========================================================================================
roles       whether a point is a control, a reading, a setting or a diagnostic
functions   which points are one light, cover, thermostat or fan
grouping    which functions and other points are one device, and which are channels of their own
types       a device's type and main part, and whether it is an entrance
doors       which relay and contacts are one door
thermostats which setpoint counts in which mode
naming      its name and room, and the labels of its parts
lookup      which part a single path stands for
=========== ==========================================================================================
"""

from .finding import find_devices
from .model import Device, Devices, Part
from .roles import PartRole

__all__ = ["Device", "Devices", "Part", "PartRole", "find_devices"]
