"""Lines in which threads or tasks wait for their turn."""

import math
import threading
from collections import OrderedDict
from collections.abc import Hashable

from ._clock import monotonic
from ._waiting import Signal, Waiter

RECHECK = 5.0
"""A signal handler can interrupt the thread that wakes a waiter, so each waiter also looks for itself this often."""
MAX_GIVEN_UP = 2
"""After this many turns in a row were given up, the newest waiter gets the next one.

Under overload, each waiter reaches the front just before its time ends, too late to get through the cluster's queue.
Without this rule, other processes would get all grants.
"""


class _Line:
    __slots__ = ("front", "given_up", "pool", "restarted_at", "stuck_until", "waiting", "width")

    def __init__(self, width: int, pool: set[Signal] | None) -> None:
        self.pool = pool
        self.width = width
        self.front: set[Signal] = set()
        self.waiting: OrderedDict[Signal, None] = OrderedDict()
        self.given_up = 0
        self.restarted_at = self.stuck_until = -math.inf

    def has_room(self) -> bool:
        """A line with a pool may hold no more than the pool has left, so that it leaves room for other lines."""
        return len(self.front) < max(1, self.width - len(self.pool or ()))

    def admit(self, place: Signal) -> None:
        if self.front and self.pool is not None:
            self.pool.add(place)
        self.front.add(place)

    def advance(self) -> None:
        while self.waiting and self.has_room():
            order = iter(self.waiting)
            if self.given_up >= MAX_GIVEN_UP:
                order, self.given_up = reversed(self.waiting), 0
            self.admit(place := next(order))
            place.set()
            self.waiting.pop(place, None)


class Lines:
    """A line exists while it has callers. Each caller brings a new `Signal`, which stands for its place."""

    def __init__(self) -> None:
        self._lines: dict[Hashable, _Line] = {}
        self._pool: set[Signal] = set()
        self._mutex = threading.RLock()

    async def enter(
        self, waiter: Waiter, key: Hashable, width: int, place: Signal, seconds: float, is_shared: bool = False
    ) -> bool:
        """Returns True once the place is among the first `width`. If the time passes first, it leaves the line.

        Shared lines divide one `width` among them, and each of them admits at least one caller.
        """
        with self._mutex:
            pool = self._pool if is_shared else None
            line = self._lines.get(key) or self._lines.setdefault(key, _Line(width, pool))
            # Another shared line may have made room for those that already wait.
            line.advance()
            if line.has_room():
                line.admit(place)
                return True
            line.waiting[place] = None
        entered_at = monotonic()
        while place not in line.front:
            if (rest := max(entered_at, line.restarted_at) + seconds - monotonic()) <= 0:
                self.leave(key, place)
                return False
            await waiter.wait(place, min(rest, RECHECK))
        return True

    def leave(self, key: Hashable, place: Signal, has_given_up: bool = False) -> None:
        """Call it twice, in nested `finally` blocks. A signal handler can interrupt one call, and so block the line."""
        with self._mutex:
            self._pool.discard(place)
            if (line := self._lines.get(key)) is None:
                return
            line.waiting.pop(place, None)
            if place in line.front:
                line.given_up = line.given_up + 1 if has_given_up else 0
                line.front.remove(place)
            line.advance()
            if not line.front:
                self._lines.pop(key, None)

    def restart_waits(self, key: Hashable) -> None:
        """Gives each waiter of the line its full time again, unless the line is stuck."""
        if (line := self._lines.get(key)) and (now := monotonic()) >= line.stuck_until:
            line.restarted_at = now

    def mark_stuck(self, key: Hashable, seconds: float) -> None:
        """Call it after a slow failure. The few successes that follow it do not show that the line moves."""
        if line := self._lines.get(key):
            line.stuck_until = max(line.stuck_until, monotonic() + seconds)

    def count_waiting(self, key: Hashable) -> int:
        return len(line.waiting) if (line := self._lines.get(key)) else 0
