"""Lets the callers of one key share a read or a load.

A caller takes only a result whose read or loader began after its own call. So it never gets a value from before an
invalidation that was confirmed before it arrived (rules C1 and C10).
"""

import itertools
import math
import threading
import weakref
from collections.abc import Awaitable, Callable, Hashable
from typing import Any, NamedTuple

from ._clock import monotonic
from ._errors import LockHeldError, MufakatError, closed_error, copy_error, is_from_signal
from ._lines import RECHECK
from ._serializer import Serializer
from ._waiting import Signal, Waiter

LOAD_GRACE = 1.0
"""The seconds for which a loader delays the next flight. Only the cluster knows whether a slow load still counts."""
MAX_DOUBLINGS = 5
"""Each loader that is still running doubles the grace period, because further loads would slow its database down."""

_moments = itertools.count()


class _Failure(NamedTuple):
    moment: int
    """Only callers that arrived before it may get the error."""
    is_outage: bool
    error: MufakatError
    """Each caller raises a copy."""


class _Crowd:
    """What the concurrent callers of one key know. It lives as long as one of them refers to it."""

    def __init__(self) -> None:
        self.changed = Signal()
        self.is_shared = False
        self.latest: Flight | None = None
        self.loading: set[Flight] = set()
        self.result = (-1, "")
        """When the newest successful flight began, and its JSON. Each caller parses it, and may change its value."""
        self.failure: _Failure | None = None
        self.failures = 0


class Flight:
    """One caller's read or load. It runs in that caller's thread or task."""

    def __init__(self, crowd: _Crowd) -> None:
        self.began = next(_moments)
        self.overdue_at = math.inf
        self._crowd = crowd

    @property
    def is_loading(self) -> bool:
        return self.overdue_at < math.inf

    def begin_loading(self) -> None:
        """The load is new enough for all callers so far."""
        self.began = next(_moments)
        self.overdue_at = monotonic() + LOAD_GRACE * 2 ** min(len(self._crowd.loading), MAX_DOUBLINGS)
        self._crowd.loading.add(self)
        self._crowd.changed.set()


Work = Callable[[Flight], Awaitable[Any]]


class Flights:
    """A key's next flight starts when the latest has ended or is overdue. Any flight can serve the waiting callers."""

    def __init__(self, serializer: Serializer, closing: Signal) -> None:
        self._serializer = serializer
        self._closing = closing
        self._crowds: weakref.WeakValueDictionary[Hashable, _Crowd] = weakref.WeakValueDictionary()
        self._mutex = threading.RLock()

    async def share(self, waiter: Waiter, key: Hashable, until: float, work: Work) -> Any:
        """Returns the data of this caller's work or of another's."""
        with self._mutex:
            crowd = self._crowds.setdefault(key, new := _Crowd())
            crowd.is_shared = crowd is not new
            arrived, earlier_failures = next(_moments), crowd.failures
        while True:
            with self._mutex:
                changed = crowd.changed = Signal() if crowd.changed.is_set else crowd.changed
                (began, json), failure, failures = crowd.result, crowd.failure, crowd.failures - earlier_failures
            if arrived < began:
                return self._serializer.read(json)
            # A first failure may be due to its caller, so the others try once more.
            if failure and arrived < failure.moment and (failure.is_outage or failures > 1):
                raise copy_error(failure.error)
            own = Flight(crowd)
            try:
                # After the wait, only the cluster can tell whether the value is there, or is still being loaded.
                if monotonic() >= until or (flight := self._join(crowd, own)) is own:
                    return await self._lead(crowd, own, work)
            finally:
                # A signal handler can interrupt one of the two calls.
                try:
                    self._end(crowd, own)
                finally:
                    self._end(crowd, own)
            woken = Signal()
            with changed.calling(woken.set), self._closing.calling(woken.set):
                await waiter.wait(woken, min(min(until, flight.overdue_at) - monotonic(), RECHECK))
            if self._closing.is_set:
                raise closed_error()

    def _join(self, crowd: _Crowd, own: Flight) -> Flight:
        with self._mutex:
            if crowd.latest is None or monotonic() >= crowd.latest.overdue_at:
                crowd.latest = own
            return crowd.latest

    async def _lead(self, crowd: _Crowd, flight: Flight, work: Work) -> Any:
        try:
            data = await work(flight)
        except Exception as error:
            # The end of this caller's wait, like its cancellation, is no reason to fail the others.
            has_given_up = isinstance(error, LockHeldError) and not flight.is_loading
            if crowd.is_shared and not has_given_up and not is_from_signal(error):
                # A loader's error may name its caller or that caller's credentials, so no other caller gets it.
                shared = error if isinstance(error, MufakatError) and not flight.is_loading else _load_failed()
                is_outage = shared.retryable
                moment = next(_moments) if is_outage else flight.began
                with self._mutex:
                    crowd.failure = _Failure(moment, is_outage, shared)
                    crowd.failures += 1
                crowd.changed.set()
            raise
        if crowd.is_shared:
            result = flight.began, self._serializer.to_text(data)
            with self._mutex:
                crowd.result = max(crowd.result, result)
            crowd.changed.set()
        return data

    def _end(self, crowd: _Crowd, flight: Flight) -> None:
        with self._mutex:
            crowd.loading.discard(flight)
            if crowd.latest in (flight, None):
                crowd.latest = None
                crowd.changed.set()


def _load_failed() -> MufakatError:
    message = "This call has waited for another caller's load, which failed. That caller got the error."
    return MufakatError("load_failed", message)
