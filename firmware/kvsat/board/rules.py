"""Rules that run on the board, with or without a host."""


class Rule:
    """Holds channel `output` at `value` from when channel `input` passes `limit` until it is back at `release`.

    Either change must last for `delay` milliseconds. An interlock engages at once, and only its release is delayed.
    On a number, it engages at `limit` and above, or with a `sign` of -1 at `limit` and below.
    """

    def __init__(
        self, kind: str, input: int, output: int, limit: float, release: float, value: float, delay: int, sign: int = 1
    ) -> None:
        self.kind = kind
        self.input = input
        self.output = output
        self.limits = (limit, release)
        self.value = value
        self.delay = delay
        self.sign = sign
        self.active = False
        self.due = -1

    def step(self, value: float | str | None, now: int) -> bool:
        """Return whether the rule applies. Without a reading, interlocks do and other rules do not."""
        limit, interlock = self.limits[self.active], self.kind == "interlock"
        if value is None or isinstance(value, str):
            met = interlock
        elif not interlock:
            met = value < limit if self.kind == "below" else value > limit if self.kind == "above" else value == limit
        elif isinstance(limit, bool) or isinstance(value, bool):
            met = bool(value) == bool(limit)
        else:
            met = not (value - limit) * self.sign < 0  # also true for NaN
        if self.due < 0:
            self.due = now + self.delay
        if met == self.active or now >= self.due or (met and interlock):
            self.active, self.due = met, -1
        return self.active
