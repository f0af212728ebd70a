"""Keeps locks, deliveries and fill tokens alive, and notices when they have ended."""

import functools
import math
import os
import threading
from collections import defaultdict
from collections.abc import Awaitable, Callable

from ._caller import Call, Caller
from ._clock import monotonic, time
from ._errors import MufakatError, copy_error, log, new_error
from ._routes import Fields, Route
from ._threads import Threads
from ._waiting import BACKGROUND, Signal, Waiter, run, spawn

DRIFT = 0.02
"""The leader's clock may run 1 % fast, and this one 1 % slow (rule T2)."""
JUMP = 0.2
"""A forward jump of the leader's clock costs up to two heartbeats (rule T2). This covers twice the default."""
MIN_ATTEMPT = 0.25
MIN_SLEEP = 0.02
MAX_SLEEP = 0.25
VERIFY_INTERVAL = 1.0
NEVER = Signal()
"""The `stop` of a request that goes on after the client has closed."""


def now() -> tuple[float, float]:
    """Reads both clocks, because the monotonic one stops while the machine sleeps."""
    return monotonic(), time()


class Lease:
    """Something that the cluster has granted for a time. Once lost, it never becomes valid again."""

    code = "lock_lost"
    is_renewed_after_loss = False
    lane = "held locks"
    """Each lane has its own threads and sockets, so that a queue without a leader delays no lock or other queue."""

    def __init__(self, keeper: Keeper, title: str, ttl: float) -> None:
        self.keeper = keeper
        self.caller = keeper.caller
        self.title = title
        self.ttl = ttl
        self.usable = ttl * (1 - DRIFT) - min(JUMP, ttl / 4)
        self.since = now()
        """The time before the request was sent that granted or last renewed the lease."""
        self.generation = self.caller.nodes.generation
        self.ended = Signal()
        self.loss: MufakatError | None = None
        self.on_lost: Callable[[MufakatError], object] | None = None
        self.is_due = False
        """The keeper has ordered a renewal, which may still wait for a thread."""
        self.renewal: Signal | None = None
        """Set when the renewal that is under way has ended."""
        self.renewal_error: MufakatError | None = None
        self.retry_at = 0.0

    async def renew(self, waiter: Waiter) -> None:
        raise NotImplementedError

    def remaining(self) -> float:
        """The difference between the two clocks is a sleep or a jump, and counts as time that has passed."""
        # A renewal in another thread may replace `since` at any moment, so it is read once.
        began, began_on_wall = self.since
        elapsed = monotonic() - began
        return self.usable - elapsed - abs(time() - began_on_wall - elapsed)

    def renew_in(self) -> float:
        return max(self.remaining() - self.usable * 2 / 3, self.retry_at - monotonic())

    def is_orphan(self) -> bool:
        """Whether the lease is another process's or another cluster's, so that no request may name it."""
        return self.caller.pid != os.getpid() or self.generation != self.caller.nodes.generation

    def check(self) -> bool:
        """Reads the clocks itself, because the thread that renews may not have run."""
        if self.caller.pid != os.getpid():
            # The parent's mutexes and listeners must not be touched.
            self.loss = self.error("belongs to the process that has forked this one")
            self.ended.is_set = True
        elif not self.ended.is_set and self.is_orphan():
            self.lose("has ended because the cluster was replaced, or refuses the token")
        elif not self.ended.is_set and self.remaining() <= 0:
            is_starved = not self.is_due and self.renewal_error is None
            why = ": this process was paused, or held the GIL, or let no other thread run" if is_starved else ""
            self.lose(f"was not renewed in time{why}", self.renewal_error)
        return not self.ended.is_set

    def tend(self) -> float:
        """Orders a renewal if one is due. Returns the time until the keeper should call it again."""
        remaining = self.remaining() if self.check() else math.inf
        if not self.is_due:
            if (due_in := self.renew_in()) > 0:
                return min(remaining, due_in)
            self.is_due = True
            self.keeper.renew_soon(self)
        return min(remaining, self.usable / 10)

    def assert_held(self) -> None:
        if not self.check():
            raise copy_error(self.loss or self.error("has been released"))

    def lose(self, why: str, cause: MufakatError | None = None) -> None:
        error = self.error(why, cause)
        with self.keeper.mutex:
            if self.ended.is_set:
                return
            self.loss = error
            self.ended.set()
        if not self.is_renewed_after_loss:
            self.keeper.remove(self)
        if self.on_lost is not None:
            self.on_lost(copy_error(error))

    def error(self, why: str, cause: MufakatError | None = None) -> MufakatError:
        error = new_error(self.code, f"{self.title} {why}.")
        error.__cause__ = cause
        return error

    def request(self, route: Route, fields: Fields, on_send: Callable[[], None] | None = None) -> Call:
        """A request about the lease. Several attempts fit into its time, and closing the client does not stop it."""

        def check_sender() -> None:
            if self.is_orphan():
                raise self.error("has ended because the cluster was replaced")
            if on_send is not None:
                on_send()

        call = Call(route, fields, stop=NEVER, on_send=check_sender, lane=self.lane)
        call.attempt_timeout = max(MIN_ATTEMPT, self.usable / 4)
        # The keeper starts a failed renewal again. It then knows the cause, in case the lease runs out.
        call.retry_for = self.usable / 6
        return call


class Keeper:
    """Its thread starts the renewals and enforces the deadlines. It sends nothing itself, and ends when it is idle."""

    def __init__(self, caller: Caller) -> None:
        self.caller = caller
        self.leases: set[Lease] = set()
        self.mutex = threading.RLock()
        self._lanes: defaultdict[str, Threads] = defaultdict(lambda: Threads(caller.nodes.budget.renewals))
        self._changed = Signal()
        self._is_running = False
        self._used_at = 0.0
        self._wake_at = math.inf

    def add(self, lease: Lease) -> None:
        with self.mutex:
            self.leases.add(lease)
            self.caller.nodes.has_leases = True
            self._used_at = monotonic()
            if not self._is_running:
                self._is_running = spawn(self._run)
                if not self._is_running:
                    log.warning("%s will not be renewed, because Python starts no more threads.", lease.title)
            elif self._used_at + lease.renew_in() < self._wake_at:
                self._changed.set()

    def remove(self, lease: Lease) -> None:
        """No renewal starts after this. One that is under way is in `lease.renewal`."""
        with self.mutex:
            self.leases.discard(lease)
            self.caller.nodes.has_leases = bool(self.leases)

    def renew_soon(self, lease: Lease) -> None:
        self.submit(lease, functools.partial(self._renew, lease))

    def submit(self, lease: Lease, work: Callable[[], Awaitable[object]]) -> None:
        """Runs the work in a thread of the lease's lane."""
        self._lanes[lease.lane].submit(work)

    def _run(self) -> None:
        verified_at = monotonic()
        # Under gevent this is a greenlet, which survives a `fork`.
        while self.caller.pid == os.getpid():
            with self.mutex:
                if not self.leases and (self.caller.closing.is_set or monotonic() > self._used_at + MAX_SLEEP):
                    self._is_running = False
                    self._lanes.clear()
                    return
                self._changed = Signal()
                self._wake_at = math.inf
                leases = list(self.leases)
            if leases and monotonic() > verified_at + VERIFY_INTERVAL:
                # Otherwise a holder would learn of a replaced cluster only at its next renewal.
                verified_at = monotonic()
                self.caller.nodes.probe(self.caller.nodes.choose(wants_leader=False))
            sleep = max(MIN_SLEEP, min([MAX_SLEEP, *(lease.tend() for lease in leases)]))
            self._wake_at = monotonic() + sleep
            run(BACKGROUND.wait(self._changed, sleep))

    async def _renew(self, lease: Lease) -> None:
        if lease.is_orphan():
            lease.check()
            self.remove(lease)
        with self.mutex:
            if lease not in self.leases:
                return
            lease.renewal = renewal = Signal()
        try:
            await lease.renew(BACKGROUND)
            lease.renewal_error = None
        except MufakatError as error:
            lease.renewal_error = error
            lease.retry_at = monotonic() + min(MAX_SLEEP, lease.usable / 10)
        finally:
            lease.renewal = None
            lease.is_due = False
            renewal.set()
