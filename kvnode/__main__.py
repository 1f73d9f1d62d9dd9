"""The entry points: the console script ``kv``, which may use a helper, and ``python -m kvnode``, which never does."""

import sys


def run() -> None:
    """The console script."""
    is_customised = "kvnode.cli" in sys.modules  # a helper would lack what the calling program has changed there
    if sys.platform == "linux" and not is_customised:
        from kvnode.cli.launcher import launch

        sys.exit(launch())
    _run_here()


def _run_here() -> None:
    from kvnode.cli.process import run_command

    sys.exit(run_command())


if __name__ == "__main__":
    _run_here()
