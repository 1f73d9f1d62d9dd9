"""Drivers. Each module has a class `Driver`, derived from `Base`, and is loaded only if a channel uses it."""

TYPE_CHECKING = False
if TYPE_CHECKING:
    from kvsat.ports.hardware import Hardware


class Base:
    """Serves all pins that have the same options. Options become attributes, and times are in milliseconds.

    An OSError means that the sensor has failed. Any other exception is a bug, and rolls back a version on trial.
    Otherwise, both are errors of that channel alone.
    """

    interval = 10000
    fail_safe: float | None = None  # None for an input
    fail_safe_after = 0
    min_on = 0
    min_off = 0
    active_low = False
    bias = "none"
    debounce = 0
    is_bus = False  # if so, its lines are high while it is idle

    def __init__(self, port: "Hardware", options: dict[str, object]) -> None:
        self.port = port
        self.state: dict[int, list[int]] = {}  # for the driver's own use, by pin
        for name in options:
            setattr(self, name, options[name])

    def open(self, pin: int) -> None:
        """Set a pin up."""

    def start(self, pin: int) -> int:
        """Start a measurement, and return how long to wait before `read`."""
        return 0

    def read(self, pin: int) -> float | None:
        """Return a reading, or None to keep the last one."""
        raise NotImplementedError

    def write(self, pin: int, value: float) -> None:
        """Set an output."""
        raise NotImplementedError
