"""Locks, semaphores and elections, as the application sees them."""

import contextlib
import weakref
from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass

from . import _limits as limits
from ._caller import Call
from ._client import Client
from ._errors import MufakatError, bad_request, log
from ._hold import Hold
from ._pending import Pending
from ._routes import ACQUIRE_LOCK, ACQUIRE_PERMITS, INSPECT_LOCK, Fields, Route
from ._values import Duration, Name, integer, seconds, text, wait_seconds
from ._waiting import BLOCKING, Waiter

OnLost = Callable[[MufakatError], object]

MIN_TTL_MS = 1_000
"""A shorter lease would not survive an election."""
POLL = 10.0
"""A partitioned node reports no change, so this also bounds how long it can hide one."""


class Held:
    """The part of a lock that sends no request."""

    def __init__(self, hold: Hold, waiter: Waiter) -> None:
        self._hold = hold
        self._waiter = waiter
        self.name = hold.name

    @property
    def owner(self) -> str:
        """The holder in `mufakat lock ls`."""
        return str(self._hold.grant["owner"])

    @property
    def fencing_token(self) -> int:
        """Larger than the token of any earlier conflicting holder."""
        return int(self._hold.grant["fencing_token"])

    @property
    def slots(self) -> list[int]:
        """For a semaphore, one number below the limit for each permit."""
        return list(self._hold.grant.get("slots", ()))

    @property
    def held(self) -> bool:
        """False once the lock is released, or its lease may have expired."""
        return self._hold.check()

    def assert_held(self) -> None:
        """Raises `LockLostError` unless the lock is held. It reads the clocks and sends no request."""
        self._hold.assert_held()

    def __repr__(self) -> str:
        return f"<Lock {self.name!r} with fencing token {self.fencing_token}>"


class Lock(Held):
    """A lock or permits. It renews itself until it is released or lost."""

    async def release(self) -> bool:
        """Returns False if the lock had been lost. Without a cluster it raises no error, because the hold expires."""
        return await self._hold.release(self._waiter)

    async def wait_lost(self, timeout: Duration | None = None) -> bool:
        """Returns True as soon as the lock is lost or released, and False after the timeout."""
        rest = wait_seconds("timeout", timeout)
        if self.held:
            await self._waiter.wait(self._hold.ended, rest)
        return not self.held

    async def __aenter__(self) -> Lock:
        hold = self._hold
        hold.outlives_handle = False
        if hold.leave_block is not None:
            raise bad_request("A lock serves one `with` block. Ask the client for another.")
        # The block is announced first. Otherwise `close` could release the lock between the check and the block.
        hold.leave_block = hold.caller.begin()
        if not hold.check():
            with contextlib.suppress(MufakatError):
                await hold.leave(self._waiter, None)
            hold.assert_held()
        return self

    async def __aexit__(self, kind: object, raised: BaseException | None, traceback: object) -> None:
        await self._hold.leave(self._waiter, raised)


class Acquiring(Pending[Lock]):
    """Await it for the lock, or use it in `async with`."""

    async def __aenter__(self) -> Lock:
        self._lock = await self._work
        return await self._lock.__aenter__()

    async def __aexit__(self, kind: object, raised: BaseException | None, traceback: object) -> None:
        await self._lock.__aexit__(kind, raised, traceback)


async def acquire(
    client: Client, route: Route, fields: Fields, ttl: Duration, wait: Duration | None, on_lost: OnLost | None
) -> Lock:
    hold = Hold(client.keeper, route, fields, seconds("ttl", ttl, MIN_TTL_MS, limits.MAX_TTL_MS))
    if on_lost is not None:
        client.waiter.check_function("on_lost", on_lost)
        hold.on_lost = client.waiter.bind(on_lost)
    lock = Lock(hold, client.waiter)
    hold.handle = weakref.ref(lock)
    await hold.acquire(client.waiter, wait_seconds("wait", wait))
    # The blocking client does this itself, as its last step.
    hold.outlives_handle = client.waiter is not BLOCKING
    return lock


class Semaphore:
    def __init__(self, client: Client, name: Name, limit: int) -> None:
        self._client = client
        self._name = text("The semaphore's name", name)
        self._limit = integer("limit", limit, 1, limits.MAX_PERMITS)

    def acquire(
        self, permits: int = 1, *, ttl: Duration = 30, wait: Duration | None = 10, on_lost: OnLost | None = None
    ) -> Acquiring:
        """Waits for permits, as `lock` waits for a lock."""
        fields = {"semaphore": self._name, "limit": self._limit, "permits": integer("permits", permits, 1, self._limit)}
        return Acquiring(acquire(self._client, ACQUIRE_PERMITS, fields, ttl, wait, on_lost))


@dataclass(frozen=True)
class Leader:
    value: str
    fencing_token: int


class Election:
    """Its leader is the holder of the lock with its name."""

    def __init__(self, client: Client, name: Name) -> None:
        self._client = client
        self._name = text("The election's name", name)

    def campaign(
        self, value: str, *, ttl: Duration = 30, wait: Duration | None = None, on_lost: OnLost | None = None
    ) -> Acquiring:
        """Waits to become the leader, and publishes the value. Lead while the lock is held. Release it to resign."""
        fields = {"lock_name": self._name, "value": text("A candidate's value", value)}
        return Acquiring(acquire(self._client, ACQUIRE_LOCK, fields, ttl, wait, on_lost))

    async def leader(self) -> Leader | None:
        return _to_leader(await self._client.call(Call(INSPECT_LOCK, {"lock_name": self._name})))

    async def leaders(self) -> AsyncIterator[Leader | None]:
        """Yields the leader and then each change, until the client closes. It outlasts outages, but may skip a term."""
        seen = None
        has_warned = False
        while not (caller := self._client.keeper.caller).closing.is_set:
            fields = {"lock_name": self._name, "after": seen}
            try:
                state = await self._client.call(Call(INSPECT_LOCK, fields, wait=0 if seen is None else POLL))
            except MufakatError as error:
                if not error.retryable and error.code != "closed":
                    raise
                if not has_warned and not caller.closing.is_set:
                    has_warned = True
                    log.warning("The leader of %r is unknown until the cluster answers: %s", self._name, error)
                await self._client.waiter.wait(caller.closing, 0.5)
                continue
            has_warned = False
            if state["revision"] != seen:
                seen = state["revision"]
                yield _to_leader(state)


def _to_leader(state: Fields) -> Leader | None:
    return Leader(state.get("value", ""), state["fencing_token"]) if state.get("type") == "exclusive" else None
