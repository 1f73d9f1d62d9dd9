"""The PWM pins of an RP2040 or RP2350 that share hardware. The agent uses this too.

A *slice* has one frequency and two channels, which are on neighbouring pins. The slices repeat every 16 pins, and
every 8 from pin 32 on.
"""


def _channel(pin: int) -> int:
    return pin % 16 if pin < 32 else 16 + pin % 8


def claim(frequencies: dict[int, int], pin: int, frequency: int) -> None:
    """Add a pin to the `frequencies` of those in use. Raises ValueError if it would disturb one of them."""
    for other in frequencies:
        pair = "pins " + str(other) + " and " + str(pin)
        if other != pin and _channel(other) == _channel(pin):
            raise ValueError(pair + " are one PWM channel; move one of them")
        if _channel(other) // 2 == _channel(pin) // 2 and frequencies[other] != frequency:
            raise ValueError(pair + " share a PWM frequency; give both the same")
    frequencies[pin] = frequency
