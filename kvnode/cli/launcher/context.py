"""A process's context: what a fork inherits, and cannot be handed. Each context has a helper of its own."""

import os
import stat
import sys

_STATUS_LINES = (b"Umask", b"Uid", b"Gid", b"Groups", b"Cap", b"NoNewPrivs", b"Seccomp", b"Cpus_allowed", b"Tracer")
_FILES = ("limits", "oom_score_adj", "loginuid", "attr/current")
"""The last is the label of AppArmor or SELinux."""
_NAMESPACES = ("cgroup", "ipc", "mnt", "net", "pid", "time", "user", "uts")
_READ_AT_START = ("PYTHON", "HOME", "LANG", "LC_", "LOCPATH", "TZ", "LD_", "GLIBC_", "SSL", "OPENSSL_", "CRYPTOGRAPHY_")
"""The prefixes of the variables that Python and its libraries read only once. A helper gets no others."""
_PRIME = 2**64 - 59


class Helper:
    """How to reach the helper of this process, and how to start it. Raises OSError if this process may have none."""

    def __init__(self) -> None:
        context = context_of(os.getpid())
        # Landlock and seccomp filters cannot be compared, but a user's process needs NoNewPrivs to get them.
        if b"NoNewPrivs:\t0" not in context or b"TracerPid:\t0" not in context:
            raise PermissionError("this process is sandboxed or traced")
        self.interpreter = [sys.executable, *sys.orig_argv[1 : -len(sys.argv)]]
        self.variables = {name: os.environ[name] for name in sorted(os.environ) if name.startswith(_READ_AT_START)}
        self.variables["PYTHONPATH"] = os.pathsep.join(sys.path)
        self.folder = _private_folder()
        # systemd ends a helper with its unit, so the single commands of a timer must not count as repeated.
        unit_run = os.environ.get("INVOCATION_ID")
        description = ascii((context, self.interpreter, self.variables, unit_run))
        checksum = int.from_bytes(description.encode()) % _PRIME
        self.socket_path = f"{self.folder}/{checksum:016x}.sock"


def context_of(pid: int) -> list[bytes]:
    """Describe a process's rights, its limits, and its view of the machine. Raises OSError."""
    place = f"/proc/{pid}"
    context = [line for line in read(f"{place}/status").splitlines() if line.startswith(_STATUS_LINES)]
    context += control_groups(place)
    for name in _FILES:
        try:
            context.append(read(f"{place}/{name}"))
        except OSError:  # this kernel lacks the feature
            context.append(b"")
    for name in _NAMESPACES:
        try:
            context.append(os.readlink(f"{place}/ns/{name}".encode()))
        except FileNotFoundError:
            context.append(b"")
    root = os.stat(f"{place}/root")
    context.append(b"root %d %d" % (root.st_dev, root.st_ino))
    context.append(b"scheduling %d %d" % (os.sched_getscheduler(pid), os.getpriority(os.PRIO_PROCESS, pid)))
    return context


def control_groups(place: str) -> list[bytes]:
    """Return the groups of a process in ``/proc``, except for roots: a container can add one to all processes."""
    return [line for line in read(f"{place}/cgroup").splitlines() if not line.endswith(b":/")]


def read(path: str) -> bytes:
    """Return the content of a file. Raises OSError."""
    with open(path, "rb", buffering=0) as file:
        return file.readall()


def _private_folder() -> str:
    """Return the folder of this user's helpers, which nobody else can enter. Raises OSError."""
    user = os.geteuid()
    base = os.path.expanduser(os.environ.get("KV_SANDBOX") or os.environ.get("XDG_RUNTIME_DIR", ""))
    if not os.path.isdir(base) or os.stat(base).st_uid != user:  # cron has none, and su may keep another user's
        base = os.environ.get("TMPDIR") or "/tmp"  # noqa: S108  # the folder's owner is checked below
    folder = os.path.abspath(f"{base}/kvnode-helper-{user}")
    if not os.path.lexists(folder):
        os.mkdir(folder, 0o700)
    status = os.lstat(folder)
    if not stat.S_ISDIR(status.st_mode) or status.st_uid != user or status.st_mode & 0o077:
        raise PermissionError(f"{folder} is not private")
    return folder
