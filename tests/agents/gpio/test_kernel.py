"""Finding a chip of this machine by its label."""

import errno
import os
from types import SimpleNamespace

import pytest

from kvagents.framework import Failed
from kvagents.gpio import kernel
from kvagents.gpio.chip import translating_errors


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
