"""Cached values by key, and the fill tokens that let one caller load a missing one."""

import functools
import weakref
from collections.abc import Awaitable, Callable, Hashable
from typing import Any, NamedTuple

from . import _limits as limits
from ._caller import MAX_WAIT, Call, Caller
from ._client import Client
from ._clock import monotonic
from ._errors import MufakatError, new_error, warn_once
from ._flights import Flight
from ._leases import Keeper, Lease, now
from ._outage import Outage
from ._routes import BEGIN_FILL, CANCEL_FILL, COMPLETE_FILL, DELETE, EXTEND_FILL, READ, WRITE, Fields, Route
from ._values import Duration, Name, flag, seconds, text, wait_seconds
from ._waiting import Waiter

FILL_LEASE = 10.0
MAX_HOLD = limits.MAX_FILL_MS / 1000
"""A loader gives its key up after this many seconds."""
MISSES = ("absent", "lost")

_outages: weakref.WeakKeyDictionary[Caller, Outage] = weakref.WeakKeyDictionary()


class Cell(NamedTuple):
    """The value of a cache key."""

    data: Any
    version: str | None
    """None if a loader of this call has returned the value."""
    expires_in_ms: float | None = None


class Store:
    """The requests of a cache. If it fails open, they have a short time limit, and fail at once during an outage."""

    def __init__(self, client: Client, fail_open: bool) -> None:
        self.client = client
        self.fail_open = flag("fail_open", fail_open)

    async def call(self, route: Route, fields: Fields, wait: float = 0) -> Fields:
        keeper = self.client.keeper
        call = Call(route, fields, wait, serializer=self.client.serializer)
        if route is BEGIN_FILL and wait == 0:
            call.undo = functools.partial(_cancel_unread_fill, keeper)
        if not self.fail_open:
            return await self.client.call(call)
        outage = _outages.get(keeper.caller) or _outages.setdefault(keeper.caller, Outage())
        return await outage.guard(keeper.caller, self.client.waiter, call)

    def survive(self, error: MufakatError) -> None:
        """Raises the error, unless the cache fails open and the cause can pass."""
        if not (self.fail_open and error.retryable):
            raise error

    async def read(self, key: str) -> Cell | None:
        try:
            return to_cell(await self.call(READ, {"key": key}))
        except MufakatError as error:
            if error.code not in MISSES:
                raise
            return None

    async def share(self, key: Hashable, load: Load, find: Callable[[], Awaitable[Any]]) -> Any:
        """Returns the data that `find` returns, here or for a concurrent caller with the same key."""

        def work(flight: Flight) -> Awaitable[Any]:
            load.flight = flight
            return find()

        waiter = self.client.waiter
        flights = self.client.keeper.caller.flights.get(waiter)
        return await flights.share(waiter, (key, self.fail_open), load.until, work)

    async def fill(self, key: str, load: Load, ttl: float | None) -> Cell:
        """Waits for one load of another caller. If that leaves no value, this call runs its own loader."""
        fill_id = None
        while True:
            wait = 0 if fill_id is None else min(max(0, load.until - monotonic()), MAX_WAIT)
            try:
                reply = await self.call(BEGIN_FILL, {"key": key, "lease": FILL_LEASE, "fill_id": fill_id}, wait)
            except MufakatError as error:
                self.survive(error)
                break
            if reply["status"] == "found":
                return to_cell(reply)
            if reply["status"] == "granted":
                return await self._load(key, reply["fill_token"], load, ttl)
            if fill_id not in (None, reply.get("fill_id")):
                break
            if monotonic() >= load.until:
                raise new_error("lock_held", f"Another caller is still loading {key!r} after the wait.")
            # A node names no fill if it has lost several races for the key.
            fill_id = reply.get("fill_id")
        return Cell(await load.run(), None)

    async def _load(self, key: str, token: str, load: Load, ttl: float | None) -> Cell:
        fill = _Fill(self.client.keeper, key, token)
        is_used = False
        try:
            fill.keeper.add(fill)
            await load.prepare()
            data = await load.run()
            try:
                if await load.finish():
                    await self.call(COMPLETE_FILL, {**fill.fields, "data": data, "ttl": ttl})
                    is_used = True
            except MufakatError as error:
                # The caller gets the loaded value, unless the refusal means that it can never be stored.
                if not error.retryable and error.code not in ("stale_token", "closed"):
                    raise
                if error.retryable:
                    warn_once(
                        f"The cache could not store a loaded value ({error.code}), so its loader will run again. "
                        "If this lasts, check `mufakat status`."
                    )
                elif error.code == "stale_token" and monotonic() > fill.held_until:
                    warn_once(f"A loader ran longer than {MAX_HOLD:g} s, so its value was not stored.")
            return Cell(data, None)
        finally:
            fill.keeper.remove(fill)
            if not is_used:
                fill.caller.clean_up(fill.cancel)


class Load:
    """Runs a loader. A namespace adds steps around a run whose value is to be stored."""

    def __init__(self, client: Client, loader: Callable[[], object], wait: Duration | None) -> None:
        client.waiter.check_function("The loader", loader)
        self.until = monotonic() + wait_seconds("wait", wait)
        """When the call stops waiting for other loaders."""
        self._waiter = client.waiter
        self._serializer = client.serializer
        self._loader = loader
        self.flight: Flight

    async def prepare(self) -> None:
        pass

    async def run(self) -> Any:
        """Returns the data as JSON gives it back, so that a load and a hit look the same."""
        self.flight.begin_loading()
        return self._serializer.read(self._serializer.dump(await self._waiter.invoke(self._loader)))

    async def finish(self) -> bool:
        """Returns False to store nothing."""
        return True


class Cache:
    """JSON values by key. With `fail_open`, an outage makes reads miss and loaders run, and nothing is stored."""

    def __init__(self, client: Client, fail_open: bool) -> None:
        self._store = Store(client, fail_open)
        self._serializer = client.serializer

    async def get(self, key: Name, default: Any = None) -> Any:
        try:
            cell = await self._store.read(text("The key", key))
        except MufakatError as error:
            self._store.survive(error)
            return default
        return default if cell is None else self._serializer.to_value(cell.data)

    async def set(self, key: Name, value: Any, *, ttl: Duration | None = None) -> bool:
        """Returns False if the call has failed open. It is not sent again after an unknown outcome."""
        fields = {"key": text("The key", key), "data": self._serializer.to_data(value), "ttl": read_ttl(ttl)}
        try:
            await self._store.call(WRITE, fields)
        except MufakatError as error:
            self._store.survive(error)
            return False
        return True

    async def get_or_load[T](
        self,
        key: Name,
        loader: Callable[[], Awaitable[T]],
        *,
        ttl: Duration | None = None,
        wait: Duration | None = 60,
    ) -> T:
        """On a miss, one caller in the cluster runs its loader, and the others wait for up to `wait`."""
        load = Load(self._store.client, loader, wait)
        name, lifetime = text("The key", key), read_ttl(ttl)

        async def find() -> Any:
            return (await self._store.fill(name, load, lifetime)).data

        value: T = self._serializer.to_value(await self._store.share(name, load, find))
        return value

    async def delete(self, key: Name) -> bool:
        """Returns whether there was a value. It never fails open, and a running loader's value will not be stored."""
        reply = await self._store.client.call(Call(DELETE, {"key": text("The key", key)}))
        return bool(reply["status"] == "deleted")


def read_ttl(ttl: Duration | None) -> float | None:
    return None if ttl is None else seconds("ttl", ttl, limits.MIN_CACHE_TTL_MS, limits.MAX_CACHE_TTL_MS)


def to_cell(found: Fields) -> Cell:
    if "data" not in found:
        raise MufakatError("bad_reply", "The cached value is not JSON.")
    return Cell(found["data"], found["version"], found.get("expires_in_ms"))


class _Fill(Lease):
    is_renewed_after_loss = True
    lane = "fills"

    def __init__(self, keeper: Keeper, key: str, token: str) -> None:
        super().__init__(keeper, "A fill token", FILL_LEASE)
        self.fields = {"key": key, "fill_token": token}
        self.held_until = monotonic() + MAX_HOLD
        self._last_renewal = self.held_until - FILL_LEASE

    async def renew(self, waiter: Waiter) -> None:
        """Stops at some time, so that a loader that hangs does not block its key indefinitely."""
        since = now()
        try:
            await self.caller.call(waiter, self.request(EXTEND_FILL, {**self.fields, "lease": FILL_LEASE}))
            self.since = since
        except MufakatError as error:
            if error.retryable:
                raise
            self._last_renewal = 0
        if monotonic() > self._last_renewal:
            self.keeper.remove(self)

    async def cancel(self, waiter: Waiter) -> None:
        call = self.request(CANCEL_FILL, self.fields)
        call.retry_for = 0
        await self.caller.call(waiter, call)


async def _cancel_unread_fill(keeper: Keeper, reply: Fields, waiter: Waiter) -> None:
    if reply["status"] == "granted":
        await _Fill(keeper, reply["key"], reply["fill_token"]).cancel(waiter)
