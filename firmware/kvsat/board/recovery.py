"""Decides what is left out after a crash. It is not part of the boot loader, so that an update can bring it.

While a driver runs, its pin is marked in memory that survives a reset. If the board starts with such a mark, that
driver has hung or reset it. The pin is then *suspended*, and the crash does not count towards safe mode.
"""

TYPE_CHECKING = False
if TYPE_CHECKING:
    from .boot import Boot

LAST_CHANCE = 2  # the number of crashes at which one more leads to safe mode


def recover(boot: "Boot", mark: int) -> list[int]:
    """Adjust the boot loader's state, and return the suspended pins. `mark` is a pin plus one, or 0."""
    before: list[int] = boot.saved.get("suspended", [])
    suspended = before
    crashes = boot.saved["crashes"]
    if boot.reason in ("power", "restart", "update", "install", "retry"):
        suspended = []
    elif mark and boot.reason != "interrupt" and mark - 1 not in before:
        suspended = before + [mark - 1]
        crashes = max(crashes - 1, 0)
    if boot.reason in ("power", "retry", "no host"):  # without a host, the board may never run for an hour
        crashes = min(crashes, LAST_CHANCE)
    if (suspended, crashes) != (before, boot.saved["crashes"]):
        boot.save(suspended=suspended, crashes=crashes)
    if boot.state != "trial" and crashes <= LAST_CHANCE + 1:
        boot.state = "run" if crashes <= LAST_CHANCE else "safe"
    return suspended
