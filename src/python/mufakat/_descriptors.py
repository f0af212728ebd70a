"""How many sockets a client may use, and what it reports when the process can open no more."""

import errno
import sys
from typing import NamedTuple

from ._errors import MufakatError


class Budget(NamedTuple):
    """Each number counts sockets."""

    calls: int
    """For each lane of requests that do not wait. There are seven, and one for each queue with a worker."""
    waits: int
    """For requests that wait at a node. A wait of more than a minute has a second one."""
    turns: int
    """For further waits, which take turns on them."""
    crowds: int
    """How many of the waits may be for a lock that another caller already waits for."""
    renewals: int
    """For each lane of leases."""
    idle: int


def read_budget() -> Budget:
    most = 1024
    if sys.platform != "win32":
        import resource

        limit, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
        most = sys.maxsize if limit == resource.RLIM_INFINITY else max(limit, 64)
    return Budget(
        calls=min(most // 32, 64),
        waits=min(most // 8, 4096),
        turns=min(most // 16, 2048),
        crowds=min(most // 16, 256),
        renewals=min(most // 32, 16),
        idle=min(most // 8, 128),
    )


def is_shortage(error: BaseException | None) -> bool:
    return isinstance(error, OSError) and error.errno in (errno.EMFILE, errno.ENFILE)


def shortage_error() -> MufakatError:
    message = "This process has run out of file descriptors. Close files or sockets, or raise `ulimit -n`."
    return MufakatError("no_connection", message, retryable=True)
