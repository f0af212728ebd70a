"""Reading and writing the keys of a store."""

import builtins
import copy
import math
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable
from dataclasses import dataclass
from typing import Any, Literal, overload

from . import _routes as routes
from ._client import Client
from ._clock import monotonic
from ._errors import MufakatError, VersionMismatchError, bad_request
from ._pending import decides
from ._routes import Fields
from ._store_access import (
    ABSENT,
    ANY_VERSION,
    MAX_INTEGER,
    StoreAccess,
    increment_fields,
    to_condition,
    to_key,
    to_ttl,
)
from ._store_listener import OnChanges, Starting, StoreListener
from ._transaction import Transaction
from ._values import Duration, Name, flag, integer, jitter, text
from ._waiting import Signal

UNCHANGED = sentinel("UNCHANGED")
"""The function of `update` returns it to write nothing."""

FIRST_CONFLICT_PAUSE = 0.005
MAX_CONFLICT_PAUSE = 0.16


@dataclass(frozen=True)
class Entry[T = Any]:
    key: str
    value: T
    version: str
    """Pass it as `if_version`. It never repeats, even if the key is deleted and set again."""
    expires_in: float | None
    """The seconds until the key expires, if it does."""


@dataclass(frozen=True)
class WaitingEffects:
    """The committed messages, events or jobs that have not reached one target yet."""

    kind: Literal["queue", "topic", "jobs"]
    target: str
    effects: int
    bytes: int
    age: float
    """The age of the oldest, in seconds."""
    blocked_by: str | None
    """The limit by which the target refuses the next one."""
    advice: str | None


@dataclass(frozen=True)
class StoreStats:
    keys: int
    dedupe_ids: int
    bytes: int
    effects: int
    """The committed messages, events and jobs that have not reached their targets yet."""
    blocked_effects: int
    targets: list[WaitingEffects]


class Store[T = Any]:
    """A durable, ordered map of keys to values of the type `T`. The type is not checked when the program runs."""

    def __init__(self, client: Client, name: Name) -> None:
        self._client = client
        self._access = StoreAccess(client, name)

    @overload
    async def get(self, key: Name) -> T | None: ...

    @overload
    async def get[D](self, key: Name, default: D) -> T | D: ...

    @decides
    async def get(self, key: Name, default: Any = None) -> Any:
        """Returns `default` if the key does not exist. `read` tells that from a stored None."""
        entry = await self.read(key)
        return default if entry is None else entry.value

    @decides
    async def read(self, key: Name) -> Entry[T] | None:
        """Returns the value with its version, or None if the key does not exist."""
        return (await self.read_many([key]))[0]

    async def read_many(self, keys: Iterable[Name]) -> builtins.list[Entry[T] | None]:
        """Reads up to 1,000 keys atomically, and returns what `read` would return for each."""
        if isinstance(keys, str | bytes) or not isinstance(keys, Iterable):
            raise bad_request(f"keys must be a list of keys, not {type(keys).__name__}.")
        if not (names := [to_key(key) for key in keys]):
            return []
        entries = (await self._access.call(routes.READ_KEYS, {"keys": names}))["entries"]
        return [None if entry["version"] == ABSENT else self._to_entry(entry) for entry in entries]

    async def set(
        self, key: Name, value: T, *, ttl: Duration | None = None, if_version: str | ANY_VERSION = ANY_VERSION
    ) -> str:
        """Returns the new version. Without `ttl`, the key does not expire, even if it had a TTL.

        It raises `VersionMismatchError` unless the key has `if_version`. "none" stands for a key that does not exist.
        """
        return await self._set(to_key(key), value, {"ttl": to_ttl(ttl), "if_version": to_condition(if_version)})

    @decides
    async def delete(self, key: Name, *, if_version: str | ANY_VERSION = ANY_VERSION) -> bool:
        """Returns whether the key existed. Of several concurrent calls, only one returns True."""
        fields = {"key": to_key(key), "if_version": to_condition(if_version)}
        return bool((await self._access.call(routes.DELETE_KEY, fields))["existed"])

    async def increment(
        self, key: Name, by: int = 1, *, min: int | None = None, max: int | None = None, ttl: Duration | None = None
    ) -> int:
        """Returns the new integer, or raises `OutOfRangeError`. A missing key counts as 0, and only it gets `ttl`."""
        return int((await self._access.call(routes.INCREMENT_KEY, increment_fields(key, by, min, max, ttl)))["value"])

    @overload
    async def update(
        self,
        key: Name,
        function: Callable[[T], T | UNCHANGED | Awaitable[T | UNCHANGED]],
        *,
        default: T,
        ttl: Duration | None = None,
    ) -> T: ...

    @overload
    async def update(
        self,
        key: Name,
        function: Callable[[T | None], T | UNCHANGED | Awaitable[T | UNCHANGED]],
        *,
        ttl: Duration | None = None,
    ) -> T | None: ...

    async def update(
        self, key: Name, function: Callable[[Any], Any], *, default: Any = None, ttl: Duration | None = None
    ) -> Any:
        """Replaces the value with the function's result, and returns it. Without `ttl`, the key keeps its expiry.

        The function gets the value, or a copy of `default`, and runs again after a conflict. It can return `UNCHANGED`.
        """
        waiter, caller = self._client.waiter, self._client.keeper.caller
        waiter.check_function("The second argument", function)
        name, expiry = to_key(key), {"keep_ttl": True} if ttl is None else {"ttl": to_ttl(ttl)}
        # The callers of one key take turns. If they raced, n updates would need up to n² / 2 writes.
        lines, line, place = caller.lines.get(waiter), ("update", self._access.name, name), Signal()
        try:
            if not await lines.enter(waiter, line, 1, place, caller.timeout):
                message = f"An earlier update of key {name!r} of store {self._access.name!r} is still under way."
                raise MufakatError("no_connection", message, retryable=True)
            value = await self._update(name, function, default, expiry)
            lines.restart_waits(line)
            return value
        except Exception as error:
            # Only an outage lets the waits run out. Otherwise each caller would wait through it in its turn.
            if not (isinstance(error, MufakatError) and error.retryable):
                lines.restart_waits(line)
            raise
        finally:
            try:
                lines.leave(line, place)
            finally:
                lines.leave(line, place)

    async def list(
        self,
        *,
        prefix: str = "",
        after: Name | None = None,
        before: Name | None = None,
        reverse: bool = False,
        limit: int | None = None,
    ) -> AsyncIterator[Entry[T]]:
        """Yields entries in the order of their keys, between exclusive bounds. It reads pages as the loop proceeds."""
        fields = {
            "prefix": text("prefix", prefix),
            "after": None if after is None else text("after", after),
            "before": None if before is None else text("before", before),
            "reverse": flag("reverse", reverse),
        }
        most = math.inf if limit is None else integer("limit", limit, 0, MAX_INTEGER)
        async for page in self._access.pages(fields, most):
            for entry in page["entries"]:
                yield self._to_entry(entry)

    def listen(self, handler: OnChanges[T] | None = None, *, prefix: str = "") -> Starting[T]:
        """Loads the keys with the prefix into the listener's `values`, and keeps them current until it is closed.

        The handler gets a list of the current entries before this returns, and then one of each transaction's changes.
        """
        if handler is not None:
            self._client.waiter.check_function("The handler", handler)
        return Starting(StoreListener(self._access, text("prefix", prefix), handler)._begin())

    def transaction(self, *, dedupe_id: Name | None = None, dedupe_window: Duration | None = None) -> Transaction[T]:
        """Collects operations, which `commit` applies as one or not at all.

        For `dedupe_window`, a day by default, a later transaction with the same `dedupe_id` only acks its deliveries.
        """
        return Transaction(self._access, dedupe_id, dedupe_window)

    async def stats(self) -> StoreStats:
        """Returns the store's size, and the effects that wait for their targets."""
        reply = await self._access.call(routes.STORE_STATS, {})
        return StoreStats(
            keys=reply["keys"],
            dedupe_ids=reply["dedupe_ids"],
            bytes=reply["bytes"],
            effects=reply["effects"],
            blocked_effects=reply["blocked_effects"],
            targets=[_to_waiting_effects(target) for target in reply["targets"]],
        )

    async def drop(self) -> int:
        """Deletes all keys and dedupe ids, and returns the number of keys. It needs an operator."""
        return int((await self._access.call(routes.DROP_STORE, {}))["keys"])

    async def _set(self, key: str, value: object, options: Fields) -> str:
        fields = {"key": key, "value": self._access.dump(key, value), **options}
        return str((await self._access.call(routes.SET_KEY, fields))["version"])

    async def _update(self, key: str, function: Callable[[Any], Any], default: Any, expiry: Fields) -> Any:
        """Reads, computes and writes, until no other process has written in between or the client's timeout is over."""
        waiter, caller = self._client.waiter, self._client.keeper.caller
        end, pause = monotonic() + caller.timeout, FIRST_CONFLICT_PAUSE
        while True:
            entry = await self.read(key)
            current = copy.deepcopy(default) if entry is None else entry.value
            if (value := await waiter.invoke(function, current)) is UNCHANGED:
                return current
            if value is None:
                # A function that changes a dict in place and forgets to return it would erase the value.
                raise bad_request(f"The update of key {key!r} has returned None. Return the new value, or UNCHANGED.")
            try:
                await self._set(key, value, {**expiry, "if_version": ABSENT if entry is None else entry.version})
                return value
            except VersionMismatchError:
                if monotonic() >= end:
                    raise
            await waiter.wait(caller.closing, pause * jitter())
            pause = min(2 * pause, MAX_CONFLICT_PAUSE)

    def _to_entry(self, entry: Fields) -> Entry[T]:
        expires_in = entry["expires_in_ms"] / 1000 if "expires_in_ms" in entry else None
        return Entry(entry["key"], self._access.to_value(entry["key"], entry["value"]), entry["version"], expires_in)


def _to_waiting_effects(target: Fields) -> WaitingEffects:
    return WaitingEffects(
        kind=target["kind"],
        target=target["target"],
        effects=target["effects"],
        bytes=target["bytes"],
        age=target["age_ms"] / 1000,
        blocked_by=target.get("blocked_by"),
        advice=target.get("advice"),
    )
