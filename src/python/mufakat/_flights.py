"""Lets the callers of one key share a read or a load.

A caller takes only a result whose read or loader began after its own call. So it never gets a value from before an
invalidation that was confirmed before it arrived (rules C1 and C10).
"""

from __future__ import annotations

import itertools
import threading
from collections.abc import Awaitable, Callable, Hashable
from types import TracebackType
from typing import Any

from . import _limits as limits
from ._clock import monotonic
from ._errors import LockHeldError, closed_error, is_from_signal
from ._serializer import Serializer
from ._waiting import Signal, Waiter

_moments = itertools.count()


class Flight:
    """One caller's `get_or_load`, which others may follow. It runs in that caller's thread or task."""

    def __init__(self) -> None:
        self.began = next(_moments)
        self.ended = Signal()
        self.is_loading = False
        self.has_waited = False
        """It has waited at a node for another load."""
        self.is_followed = False
        self.json: str | None = None
        """Each follower parses it, because a caller may change its value."""
        self.failure: tuple[Exception, TracebackType | None] | None = None

    def begin_loading(self) -> None:
        """The load serves all callers so far. Later ones ask the cluster, which knows whether the load still counts."""
        self.began = next(_moments)
        self.is_loading = True


Work = Callable[[Flight], Awaitable[Any]]


class Flights:
    def __init__(self, serializer: Serializer, closing: Signal) -> None:
        self._serializer = serializer
        self._closing = closing
        self._open: dict[Hashable, Flight] = {}
        self._mutex = threading.RLock()

    async def share(self, waiter: Waiter, key: Hashable, until: float, work: Work) -> Any:
        """Returns the data of this caller's work or of another's.

        A first failure may be due to its caller, so the followers try once more. They share a second failure.
        """
        arrived = next(_moments)
        has_seen_failure = False
        while (rest := until - monotonic()) > 0:
            own = Flight()
            try:
                if (flight := self._join(key, own)) is own:
                    return await self._lead(own, work)
            finally:
                # A signal handler can interrupt one of the two calls.
                try:
                    self._end(key, own)
                finally:
                    self._end(key, own)
            flight.is_followed = True
            woken = Signal()
            with flight.ended.calling(woken.set), self._closing.calling(woken.set):
                # A loader that hangs loses its fill token after that time.
                await waiter.wait(woken, min(rest, limits.MAX_FILL_MS / 1000))
            if self._closing.is_set:
                raise closed_error()
            if flight.json is not None and arrived < flight.began:
                return self._serializer.read(flight.json)
            if flight.failure is not None:
                if arrived < flight.began and (has_seen_failure or flight.has_waited):
                    error, traceback = flight.failure
                    raise error.with_traceback(traceback)
                has_seen_failure = True
        # Only the cluster can tell whether the value is there, or another caller is still loading it.
        return await work(Flight())

    def _join(self, key: Hashable, own: Flight) -> Flight:
        with self._mutex:
            flight = self._open.get(key)
            if flight is None or flight.is_loading:
                flight = self._open[key] = own
            return flight

    async def _lead(self, flight: Flight, work: Work) -> Any:
        try:
            data = await work(flight)
        except Exception as error:
            # The end of this caller's wait, like its cancellation, is no reason to fail the others.
            if not is_from_signal(error) and (flight.is_loading or not isinstance(error, LockHeldError)):
                flight.failure = error, error.__traceback__
            raise
        if flight.is_followed:
            flight.json = self._serializer.to_text(data)
        return data

    def _end(self, key: Hashable, flight: Flight) -> None:
        with self._mutex:
            if self._open.get(key) is flight:
                del self._open[key]
        flight.ended.set()
