"""The client for asyncio. It may be made before an event loop runs, and be used by several."""

import os
import re
from collections.abc import Awaitable, Callable, Coroutine, Iterable, Mapping
from typing import Any

from . import _limits as limits
from ._cache import Cache
from ._caller import Call
from ._client import Client
from ._errors import LockHeldError, bad_request
from ._job_attempt import ClaimedJob
from ._job_queue import JobQueue, list_job_queues
from ._job_views import JobQueueSummary
from ._ledger import Ledger
from ._listener import Listener
from ._locks import Acquiring, Election, Lock, OnLost, Semaphore, acquire
from ._namespace import CacheNamespace
from ._once import Once, claim
from ._pending import decides
from ._queue import Queue
from ._rate_limit import RateLimit
from ._routes import ACQUIRE_LOCK, CHECK_FENCE, Route
from ._serializer import Dumps, Loads
from ._settings import Settings
from ._store import Store
from ._store_listener import StoreListener
from ._topic import Topic
from ._transaction import Transaction
from ._values import Duration, Name, integer, seconds, text
from ._waiting import AsyncioWaiter
from ._worker import Worker

__all__ = [
    "Cache",
    "CacheNamespace",
    "ClaimedJob",
    "Cluster",
    "Election",
    "JobQueue",
    "Ledger",
    "Listener",
    "Lock",
    "Queue",
    "RateLimit",
    "Semaphore",
    "Store",
    "StoreListener",
    "Topic",
    "Transaction",
    "Worker",
    "connect",
]


def connect(
    urls: str | Iterable[str] | None = None,
    *,
    token: str | None = None,
    ca: str | bytes | os.PathLike[str] | None = None,
    name: str | None = None,
    timeout: Duration = 15,
    discover: bool = True,
    dumps: Dumps | None = None,
    loads: Loads | None = None,
) -> Cluster:
    """Creates a client for asyncio. The arguments are those of `mufakat.connect`."""
    return Cluster(Client(Settings(urls, token, ca, name, timeout, discover, dumps, loads), AsyncioWaiter()))


class Cluster:
    def __init__(self, client: Client) -> None:
        self._client = client
        self.ledger = Ledger(client)

    def lock(
        self,
        name: Name,
        *,
        ttl: Duration = 30,
        wait: Duration | None = 10,
        shared: bool = False,
        on_lost: OnLost | None = None,
    ) -> Acquiring:
        """Waits for a lock, or raises `LockHeldError`. Each call is a separate holder, even in one thread.

        `ttl` is how long a crashed holder blocks others. A `wait` of None waits indefinitely.
        """
        if shared not in (True, False):
            raise bad_request("shared must be True or False.")
        fields = {"lock_name": text("The lock's name", name), "lock_type": "shared" if shared else None}
        return Acquiring(acquire(self._client, ACQUIRE_LOCK, fields, ttl, wait, on_lost))

    @decides
    async def try_lock(
        self, name: Name, *, ttl: Duration = 30, wait: Duration = 0, shared: bool = False, on_lost: OnLost | None = None
    ) -> Lock | None:
        """Returns None if the lock is taken."""
        try:
            return await self.lock(name, ttl=ttl, wait=wait, shared=shared, on_lost=on_lost)
        except LockHeldError:
            return None

    def semaphore(self, name: Name, limit: int) -> Semaphore:
        """Names a semaphore. All of its users must give the same limit."""
        return Semaphore(self._client, name, limit)

    def election(self, name: Name) -> Election:
        return Election(self._client, name)

    async def check_fence(self, resource: Name, token: int) -> None:
        """Records the fencing token, or raises `StaleTokenError` if the resource has seen a larger one."""
        fields = {"resource": text("The resource", resource), "token": integer("The token", token, 1, 2**53 - 1)}
        await self._client.call(Call(CHECK_FENCE, fields))

    @decides
    async def claim(self, name: Name, *, keep: Duration) -> bool:
        """Returns True for the first call with this name, and False for all others until `keep` has passed."""
        return await claim(self._client, name, keep)

    def once[**P, T](
        self, name: str, *, every: Duration, ignore: str | Iterable[str] = ()
    ) -> Callable[[Callable[P, Awaitable[T]]], Callable[P, Coroutine[Any, Any, T | None]]]:
        """Decorates a scheduled job, so that it runs at most once in each period. The other calls return None.

        The name has the job's parameters in braces, as in `"sync:{tenant}"`. List any other parameter in `ignore`:
        calls that differ only in those count as the same job.
        """
        once = Once(self._client, name, every, ignore)
        return once.wrap

    def cache(self, *, fail_open: bool = False) -> Cache:
        """Returns the plain keys of the cache, which have no tags."""
        return Cache(self._client, fail_open)

    def cache_namespace(self, name: str, *, fail_open: bool = False) -> CacheNamespace:
        return CacheNamespace(self._client, name, fail_open)

    def queue(self, name: str) -> Queue:
        return Queue(self._client, name)

    def job_queue(self, name: str) -> JobQueue:
        """Names a queue of jobs, as `NAME` or as `PREFIX:NAME`. It is the queue that BullMQ has by that name."""
        return JobQueue(self._client, name)

    async def job_queues(self, *, prefix: str = "") -> list[JobQueueSummary]:
        """Lists the job queues with their counts. `prefix` is the beginning of their names, which are `PREFIX:NAME`."""
        return await list_job_queues(self._client, prefix)

    def topic(self, name: Name) -> Topic:
        """Names a topic. It exists from its first use, and vanishes when it is unused."""
        return Topic(self._client, name)

    def store(self, name: Name) -> Store[Any]:
        """Names a store. It exists while it has keys. Declare the result as `Store[T]` to give its values a type."""
        return Store(self._client, name)

    def rate_limit(self, name: str, *, limit: int, window: Duration) -> RateLimit:
        """Names a rate limit. A key may take `limit` at once, and regains that within `window`."""
        return RateLimit(self._client, name, limit, window)

    async def request(self, method: str, path: str, fields: Mapping[str, Any] | None = None) -> dict[str, Any]:
        """Sends any request of the HTTP API, with fail-over. Only a read is sent again after an unknown outcome."""
        if method not in ("GET", "POST", "PUT", "DELETE") or not re.fullmatch(r"/[!-~]*", text("The path", path)):
            raise bad_request("A request needs a method such as GET, and an escaped path such as /queue/mails/stats.")
        # A GET of the queue itself receives a message.
        is_read = method == "GET" and not re.fullmatch(r"(/v1)?/queue/[^/?]+/?(\?.*)?", path)
        given = dict(fields or {})
        waits = "timeout" if "timeout" in given and re.match("(/v1)?/(lock|semaphore)", path) else "wait"
        route = Route(f"{method} {path}", method, path, "read" if is_read else "unsafe", wait=waits)
        wait = seconds(waits, given.get(waits) or 0, 0, limits.MAX_WAIT_MS)
        return await self._client.call(Call(route, given, wait, socket_wait=wait))

    async def close(self) -> None:
        """Ends the waits, stops the workers and releases the locks. The end of the interpreter does the same."""
        await self._client.close()

    async def __aenter__(self) -> Cluster:
        return self

    async def __aexit__(self, *raised: object) -> None:
        await self.close()
