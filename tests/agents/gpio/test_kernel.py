"""Finding a chip of this machine by its label."""

import errno
import os
from types import SimpleNamespace

import pytest

from kvagents.framework import Config, Failed
from kvagents.gpio import kernel
from kvagents.gpio.agent import Gpio
from kvagents.gpio.chip import translating_errors
from kvnode.core.path import Path


@pytest.mark.anyio
@pytest.mark.parametrize(("number", "code"), [(errno.EACCES, "denied"), (errno.ENOENT, "unplugged")])
async def test_a_chip_that_may_not_be_opened_is_not_called_absent(number, code, monkeypatch):
    def refuse(path):
        raise OSError(number, os.strerror(number))

    monkeypatch.setattr(kernel, "gpiod", SimpleNamespace(Chip=refuse, is_gpiochip_device=lambda path: True))
    with monkeypatch.context() as patch:
        patch.setattr(os, "scandir", lambda folder: [SimpleNamespace(name="gpiochip0", path="/dev/gpiochip0")])
        with pytest.raises(Failed) as failure, translating_errors("pinctrl-rp1"):
            async with kernel.open_kernel("pinctrl-rp1"):
                pass
    assert failure.value.code == code


@pytest.mark.anyio
async def test_a_label_that_two_chips_have_is_a_warning_that_names_the_one_in_use(monkeypatch):
    chips = [("/dev/gpiochip0", "pinctrl-rp1", 54), ("/dev/gpiochip2", "pcf8574", 8), ("/dev/gpiochip3", "pcf8574", 8)]
    monkeypatch.setattr(kernel, "_chips", lambda: (chips, []))
    root = Path.parse("agent.gpio.t")
    entries = {root / (label,): {"chip": label, "line": 1, "dest": label} for label in ("pinctrl-rp1", "pcf8574")}
    config = Config(root, entries)
    kind = Gpio()
    plan = await kind.prepare(config, kind.plan(config), None, None)
    [problem] = plan.problems
    assert (problem.path[-1], problem.is_warning, len(plan.bindings)) == ("pcf8574", True, 2)
    assert "/dev/gpiochip2 is used, not /dev/gpiochip3" in problem.message
