"""Runs the firmware's tests in virtual time, on CPython or MicroPython. Start it in an empty folder."""

import os
import sys

sys.path.append(__file__.rsplit("/", 1)[0] + "/..")
import fakes

assert not os.listdir(), "the tests write and delete files here"
fakes.install()
for module in map(__import__, ("test_channels", "test_drivers", "test_boot", "test_network", "test_faults")):
    for name in sorted(dir(module)):
        if name.startswith("test_"):
            fakes.world.reset()
            os.mkdir(name)
            os.chdir(name)
            getattr(module, name)()
            os.chdir("..")
            sys.stdout.write(name + "\n")
