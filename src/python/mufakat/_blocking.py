"""The blocking client. Each class runs the methods of its twin in `aio`, and has their signatures and docstrings."""

from __future__ import annotations

import functools
import os
from collections.abc import Awaitable, Callable, Iterable, Iterator
from typing import Any, Concatenate, Generic, ParamSpec, TypeVar, cast

from . import aio
from ._client import Client
from ._locks import Held, Leader
from ._namespace import DAY, Tags
from ._once import Once
from ._settings import Settings
from ._values import Duration, Name
from ._waiting import BLOCKING, run

P = ParamSpec("P")
T = TypeVar("T")
Twin = TypeVar("Twin")


def connect(
    urls: str | Iterable[str] | None = None,
    *,
    token: str | None = None,
    ca: str | bytes | os.PathLike[str] | None = None,
    name: str | None = None,
    timeout: Duration = 15,
    discover: bool = True,
) -> Cluster:
    """Creates a client. It connects on first use, and fails over by itself. Threads and forked children may share it.

    Args:
        urls: Addresses, as a list or separated by commas. Defaults to MUFAKAT_URL, then to 127.0.0.1:8001.
        token: An access token. Defaults to MUFAKAT_TOKEN, then to the file in MUFAKAT_TOKEN_FILE.
        ca: The path or the contents of the cluster's ca.pem. Defaults to MUFAKAT_CA, then to the public CAs.
        name: Shows operators which process holds a lock or works on a queue. Defaults to HOST:PID.
        timeout: How long a request may take with its retries, on top of any wait that it asks for.
        discover: False limits the client to the given addresses, for example behind a load balancer.
    """
    return Cluster(aio.Cluster(Client(Settings(urls, token, ca, name, timeout, discover), BLOCKING)))


def _mapping(
    method: Callable[Concatenate[Any, P], Twin], convert: Callable[[Twin], T]
) -> Callable[Concatenate[Any, P], T]:
    @functools.wraps(method)
    def call(self: Any, /, *arguments: P.args, **keywords: P.kwargs) -> T:
        return convert(method(self._twin, *arguments, **keywords))

    return call


def _blocking(method: Callable[Concatenate[Any, P], Awaitable[T]]) -> Callable[Concatenate[Any, P], T]:
    return _mapping(method, run)


class _Facade(Generic[Twin]):
    def __init__(self, twin: Twin) -> None:
        self._twin = twin


class Lock(Held):
    """A lock or permits. It renews itself until it is released or lost."""

    def __init__(self, twin: aio.Lock) -> None:
        super().__init__(twin._hold, BLOCKING)
        self._twin = twin
        self._hold.outlives_handle = True

    release = _blocking(aio.Lock.release)
    wait_lost = _blocking(aio.Lock.wait_lost)

    def __enter__(self) -> Lock:
        self._hold.outlives_handle = False
        run(self._twin.__aenter__())
        return self

    def __exit__(self, kind: object, raised: BaseException | None, traceback: object) -> None:
        run(self._twin.__aexit__(kind, raised, traceback))


def _to_lock(acquiring: Awaitable[aio.Lock]) -> Lock:
    return Lock(run(acquiring))


def _to_optional_lock(acquiring: Awaitable[aio.Lock | None]) -> Lock | None:
    return None if (lock := run(acquiring)) is None else Lock(lock)


class Semaphore(_Facade[aio.Semaphore]):
    acquire = _mapping(aio.Semaphore.acquire, _to_lock)


class Election(_Facade[aio.Election]):
    campaign = _mapping(aio.Election.campaign, _to_lock)
    leader = _blocking(aio.Election.leader)

    def leaders(self) -> Iterator[Leader | None]:
        """Yields the leader and then each change, until the client closes. It outlasts outages, but may skip a term."""
        changes = self._twin.leaders()
        while True:
            try:
                yield run(anext(changes))
            except StopAsyncIteration:
                return


class Cache(_Facade[aio.Cache]):
    get = _blocking(aio.Cache.get)
    set = _blocking(aio.Cache.set)
    delete = _blocking(aio.Cache.delete)

    def get_or_load(
        self, key: Name, loader: Callable[[], T], *, ttl: Duration | None = None, wait: Duration | None = 60
    ) -> T:
        """On a miss, one caller in the cluster runs its loader, and the others wait for up to `wait`."""
        value: T = run(self._twin.get_or_load(key, cast(Callable[[], Any], loader), ttl=ttl, wait=wait))
        return value


class CacheNamespace(_Facade[aio.CacheNamespace]):
    get = _blocking(aio.CacheNamespace.get)
    set = _blocking(aio.CacheNamespace.set)
    delete = _blocking(aio.CacheNamespace.delete)
    invalidate = _blocking(aio.CacheNamespace.invalidate)
    clear = _blocking(aio.CacheNamespace.clear)

    def get_or_load(
        self,
        key: Name,
        loader: Callable[[], T],
        *,
        tags: Tags = (),
        more_tags: Callable[[T], Tags] | None = None,
        ttl: Duration = DAY,
        wait: Duration | None = 60,
    ) -> T:
        """On a miss, one caller in the cluster runs its loader. `more_tags` derives further tags from its value."""
        value: T = run(
            self._twin.get_or_load(
                key, cast(Callable[[], Any], loader), tags=tags, more_tags=more_tags, ttl=ttl, wait=wait
            )
        )
        return value


class Worker(_Facade[aio.Worker]):
    run = _blocking(aio.Worker.run)

    def stop(self) -> None:
        """Makes `run` return once the running handlers have ended. Any thread or signal handler may call it."""
        self._twin.stop()


class Queue(_Facade[aio.Queue]):
    publish = _blocking(aio.Queue.publish)
    worker = _mapping(aio.Queue.worker, Worker)


class RateLimit(_Facade[aio.RateLimit]):
    take = _blocking(aio.RateLimit.take)
    reset = _blocking(aio.RateLimit.reset)


class Ledger(_Facade[aio.Ledger]):
    submit = _blocking(aio.Ledger.submit)


class Cluster(_Facade[aio.Cluster]):
    lock = _mapping(aio.Cluster.lock, _to_lock)
    try_lock = _mapping(aio.Cluster.try_lock, _to_optional_lock)
    semaphore = _mapping(aio.Cluster.semaphore, Semaphore)
    election = _mapping(aio.Cluster.election, Election)
    check_fence = _blocking(aio.Cluster.check_fence)
    claim = _blocking(aio.Cluster.claim)
    cache = _mapping(aio.Cluster.cache, Cache)
    cache_namespace = _mapping(aio.Cluster.cache_namespace, CacheNamespace)
    queue = _mapping(aio.Cluster.queue, Queue)
    rate_limit = _mapping(aio.Cluster.rate_limit, RateLimit)
    request = _blocking(aio.Cluster.request)
    close = _blocking(aio.Cluster.close)

    @property
    def ledger(self) -> Ledger:
        return Ledger(self._twin.ledger)

    def once(self, name: str, *, every: Duration) -> Callable[[Callable[P, T]], Callable[P, T | None]]:
        """Decorates a scheduled job, so that it runs at most once in each period. The other calls return None.

        The name may have the job's parameters in braces, as in `"sync:{tenant}"`.
        """
        once = Once(self._twin._client, name, every)

        def decorate(job: Callable[P, T]) -> Callable[P, T | None]:
            run_once = once.wrap(job)

            @functools.wraps(job)
            def call(*arguments: P.args, **keywords: P.kwargs) -> T | None:
                result: T | None = run(run_once(*arguments, **keywords))
                return result

            return call

        return decorate

    def __enter__(self) -> Cluster:
        return self

    def __exit__(self, *raised: object) -> None:
        self.close()
