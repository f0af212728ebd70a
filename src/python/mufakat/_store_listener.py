"""Keeps a copy of a store's keys current (rule S5).

A listener *loads* the copy: it takes a position, lists the keys, and replays the changes up to the last page's
position. It then follows the changes in a thread or task of its own, and loads the copy again after a gap.
"""

import contextlib
import itertools
import math
import operator
import os
import threading
from collections.abc import Callable, ItemsView, Iterable, Iterator, Mapping, ValuesView
from dataclasses import dataclass
from typing import Any

from ._errors import MufakatError, copy_error, log
from ._leases import Keeper
from ._listener import WAIT, outlast
from ._pending import Pending
from ._routes import READ_CHANGES, Fields
from ._store_access import StoreAccess
from ._values import Duration, Name, text, wait_seconds
from ._waiting import BLOCKING, Signal, run

LOAD_ATTEMPTS = 3

Rows = dict[str, Fields]
"""By key, the entry or change that has last set it. A change without `value` is a deletion."""


@dataclass(frozen=True)
class Change[T = Any]:
    key: str
    value: T | None
    """None if the key is `deleted`."""
    version: str
    deleted: bool
    """The key was deleted, or has expired."""


type OnChanges[T] = Callable[[list[Change[T]]], object]


class StoreListener[T = Any]:
    """Keeps `values` current until it or its client is closed. It outlasts outages."""

    def __init__(self, access: StoreAccess, prefix: str, handler: OnChanges[T] | None) -> None:
        self._access = access
        self._waiter = access.client.waiter
        self._prefix = prefix
        self._handler = handler
        self._title = f"The listener of store {access.name!r}"
        self._rows: Rows = {}
        self._position = "0"
        self._closed = Signal()
        self._failure: MufakatError | None = None
        self._follower = _Follower(access.client.keeper)
        self._successors: dict[_Follower, _Follower] = {}

    @property
    def values(self) -> LiveValues[T]:
        """A read-only mapping that follows the store. Reading it sends no request."""
        return LiveValues(self)

    def close(self) -> None:
        """Stops before the next change. Any thread or signal handler may call it."""
        self._closed.set()

    async def wait_closed(self, timeout: Duration | None = None) -> bool:
        """Returns True once the listener has stopped, and False after the timeout. It raises what has stopped it."""
        has_ended = await self._waiter.wait(self._own_follower().ended, wait_seconds("timeout", timeout))
        self._raise_failure()
        return has_ended

    async def __aenter__(self) -> StoreListener[T]:
        return self

    async def __aexit__(self, *raised: object) -> None:
        self.close()

    async def _begin(self) -> StoreListener[T]:
        entries = await self._load(self._follower, stop=None)
        if self._handler is not None:
            await self._waiter.invoke(self._handler, self._to_changes(entries))
        self._waiter.start(self._run(self._follower))
        return self

    def _own_follower(self) -> _Follower:
        """The child of a `fork` lacks the thread. It starts one at its first use of the listener."""
        inherited = self._follower
        if inherited.is_in_this_process():
            return inherited
        # Several threads of the child may get here at once.
        own = self._successors.setdefault(inherited, new := _Follower(self._access.client.keeper))
        if own is new:
            if self._waiter is BLOCKING:
                self._waiter.start(self._run(own))
            else:
                self._fail("belongs to the process that has forked this one")
                own.end()
            self._follower = own
        return own

    @contextlib.contextmanager
    def _reading(self) -> Iterator[Rows]:
        follower = self._own_follower()
        if not follower.is_readable.is_set:
            run(BLOCKING.wait(follower.is_readable, follower.caller.timeout))
        self._raise_failure()
        with follower.mutex:
            yield self._rows

    def _raise_failure(self) -> None:
        if self._failure is not None:
            raise copy_error(self._failure)

    def _fail(self, why: str, cause: MufakatError | None = None) -> None:
        """From now on, `values` raises. The application would otherwise go on with a copy that no longer changes."""
        if not self._closed.is_set:
            message = f"{self._title} {why}."
            self._failure = MufakatError("closed", message) if cause is None else copy_error(cause, message=message)
            self.close()

    async def _run(self, follower: _Follower) -> None:
        finish = follower.caller.begin()
        try:
            with follower.caller.closing.calling(self.close):
                await self._follow(follower)
        except MufakatError as error:
            log.error("%s has stopped: %s", self._title, error)
            self._fail(f"has stopped: {error.message.removesuffix('.')}", error)
        except BaseException as error:
            self._fail(f"was stopped by {type(error).__name__}, for example because its event loop has ended")
            raise
        finally:
            follower.end()
            finish()

    async def _follow(self, follower: _Follower) -> None:
        failures = 0
        while self._may_go_on(follower):
            try:
                if follower.must_load:
                    await self._report(await self._load(follower, self._closed))
                await self._poll(follower)
                failures = 0
            except MufakatError as error:
                # Python may be unable to parse a change. Loading gets past it once its key has another value.
                follower.must_load |= error.code == "bad_reply"
                follower.is_readable.set()
                await outlast(self._waiter, self._closed, self._title, error, failures)
                failures += 1

    def _may_go_on(self, follower: _Follower) -> bool:
        # A handler may fork, and under gevent the follower itself survives a `fork`.
        return not self._closed.is_set and follower.is_in_this_process()

    async def _poll(self, follower: _Follower) -> None:
        page = await self._read_changes(self._position, WAIT, self._closed)
        for _, group in itertools.groupby(page["changes"], operator.itemgetter("version")):
            if not self._may_go_on(follower):
                return
            with follower.mutex:
                changes = _apply(self._rows, group)
            await self._report(changes)
        self._position, follower.must_load = page["next"], page["gap"]

    async def _load(self, follower: _Follower, stop: Signal | None) -> list[Fields]:
        """Replaces the copy, and returns the net changes."""
        for _ in range(LOAD_ATTEMPTS):
            if (loaded := await self._list(stop)) is not None:
                break
        else:
            message = f"Store {self._access.name!r} changes faster than this process can read it."
            raise MufakatError("gap", message, retryable=True)
        before, (rows, position) = self._rows, loaded
        with follower.mutex:
            self._rows, self._position, follower.must_load = rows, position, False
        follower.is_readable.set()
        changes = [{"key": key, "version": position} for key in before if key not in rows]
        changes += [row for key, row in rows.items() if key not in before or before[key]["version"] != row["version"]]
        return sorted(changes, key=operator.itemgetter("key"))

    async def _list(self, stop: Signal | None) -> tuple[Rows, str] | None:
        """Returns the keys as they were at one position, or None after a gap."""
        rows: Rows = {}
        position = (await self._read_changes(None, 0, stop))["next"]
        async with contextlib.aclosing(self._access.pages({"prefix": self._prefix}, math.inf, stop)) as pages:
            async for page in pages:
                _apply(rows, page["entries"])
                # Catching up after each page keeps the position among the changes that the nodes still have.
                while int(position) < int(page["position"]):
                    missed = await self._read_changes(position, 0, stop)
                    if missed["gap"]:
                        return None
                    _apply(rows, missed["changes"])
                    position = missed["next"]
        return rows, position

    async def _read_changes(self, after: str | None, wait: float, stop: Signal | None) -> Fields:
        return await self._access.call(READ_CHANGES, {"prefix": self._prefix, "after": after}, wait, stop)

    async def _report(self, rows: list[Fields]) -> None:
        if self._handler is None or self._closed.is_set or not (changes := self._to_changes(rows)):
            return
        try:
            await self._waiter.invoke(self._handler, changes)
        except Exception:
            log.exception("%s goes on after its handler has failed.", self._title)

    def _to_changes(self, rows: list[Fields]) -> list[Change[T]]:
        changes: list[Change[T]] = []
        for row in rows:
            try:
                value = self._to_value(row) if "value" in row else None
                changes.append(Change(row["key"], value, row["version"], deleted="value" not in row))
            except MufakatError as error:
                log.error("%s does not pass a change to its handler: %s", self._title, error)
        return changes

    def _to_value(self, row: Fields) -> T:
        value: T = self._access.to_value(row["key"], row["value"])
        return value


class _Follower:
    """The state of the thread or task that follows the changes in one process."""

    def __init__(self, keeper: Keeper) -> None:
        self.caller = keeper.caller
        self.mutex = threading.RLock()
        """Keeps readers from seeing half of a transaction."""
        self.must_load = True
        self.is_readable = Signal()
        """Set once this process has loaded the copy, or has failed to."""
        self.ended = Signal()

    def is_in_this_process(self) -> bool:
        return self.caller.pid == os.getpid()

    def end(self) -> None:
        self.is_readable.set()
        self.ended.set()


class LiveValues[T = Any](Mapping[str, T]):
    """A loop over it sees the keys as they were at the loop's start, so a change never interrupts it.

    `loads` runs when a value is read, so a value that it refuses hides no other.
    """

    def __init__(self, listener: StoreListener[T]) -> None:
        self._listener = listener

    def __getitem__(self, key: Name) -> T:
        with self._listener._reading() as rows:
            row = rows[text("The key", key)]
        return self._listener._to_value(row)

    def __contains__(self, key: object) -> bool:
        with self._listener._reading() as rows:
            return text("The key", key) in rows

    def __len__(self) -> int:
        with self._listener._reading() as rows:
            return len(rows)

    def __iter__(self) -> Iterator[str]:
        with self._listener._reading() as rows:
            return iter(list(rows))

    def copy(self) -> dict[str, T]:
        """Returns the values as they were between two transactions."""
        with self._listener._reading() as rows:
            current = list(rows.values())
        return {row["key"]: self._listener._to_value(row) for row in current}

    def items(self) -> ItemsView[str, T]:
        return self.copy().items()

    def values(self) -> ValuesView[T]:
        return self.copy().values()

    def __repr__(self) -> str:
        return repr(self.copy())


class Starting[T = Any](Pending[StoreListener[T]]):
    """Await it for the listener, or use it in `async with`."""

    async def __aenter__(self) -> StoreListener[T]:
        self._listener = await self._work
        return self._listener

    async def __aexit__(self, *raised: object) -> None:
        self._listener.close()


def _apply(rows: Rows, changes: Iterable[Fields]) -> list[Fields]:
    """Returns the changes that had an effect. A key that had expired when it was listed is still deleted later."""
    applied = []
    for change in changes:
        if "value" in change:
            rows[change["key"]] = change
        elif rows.pop(change["key"], None) is None:
            continue
        applied.append(change)
    return applied
