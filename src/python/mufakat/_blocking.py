"""The blocking client. Each class runs the methods of its twin in `aio`.

The signatures and docstrings are written out, because editors and mocks do not see through a wrapper. A test compares
them with the twins'.
"""

import builtins
import functools
import os
from collections.abc import AsyncIterator, Callable, Iterable, Iterator, Mapping
from datetime import datetime
from typing import Any, Literal, Self, Unpack, cast, overload

from . import aio
from ._client import Client
from ._delivery import Job
from ._job_attempt import JobView
from ._job_types import FlowChild, FlowOptions, GroupLimits, JobFilter, JobOptions, NewJob, SchedulerOptions, StartLimit
from ._job_views import (
    AddedFlow,
    AddedJob,
    JobBulkResult,
    JobChild,
    JobErrorGroup,
    JobHistoryStep,
    JobInfo,
    JobQueueStats,
    JobQueueSummary,
    JobRef,
    JobScheduler,
)
from ._ledger import Confirmation, Receipt
from ._listener import Event, OnGap
from ._locks import Held, Leader, OnLost
from ._namespace import DAY, Tags
from ._once import Once
from ._queue import NewMessage, Published
from ._rate_limit import RateDecision
from ._serializer import Dumps, Loads
from ._settings import Settings
from ._store import UNCHANGED, Entry, StoreStats
from ._store_access import ANY_VERSION
from ._store_listener import LiveValues, OnChanges
from ._topic import Keys, NewEvent, Position, TopicSettings, TopicStats
from ._transaction import Committed
from ._values import Duration, Name
from ._waiting import BLOCKING, run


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
    """Creates a client. It connects on first use, and fails over by itself. Threads and forked children may share it.

    Args:
        urls: Addresses, as a list or separated by commas. Defaults to MUFAKAT_URL, then to 127.0.0.1:8001.
        token: An access token. Defaults to MUFAKAT_TOKEN, then to the file in MUFAKAT_TOKEN_FILE.
        ca: The path or the contents of the cluster's ca.pem. Defaults to MUFAKAT_CA, then to the public CAs.
        name: Shows operators which process holds a lock or works on a queue. Defaults to HOST:PID.
        timeout: How long a request may take with its retries, on top of any wait that it asks for.
        discover: False limits the client to the given addresses, for example behind a load balancer.
        dumps: Replaces `json.dumps` for messages, jobs, events, stores, the cache and the ledger. It must return JSON.
        loads: Replaces `json.loads` for messages, jobs, events, stores and the cache.
    """
    return Cluster(aio.Cluster(Client(Settings(urls, token, ca, name, timeout, discover, dumps, loads), BLOCKING)))


class _Facade[Twin]:
    def __init__(self, twin: Twin) -> None:
        self._twin = twin


def _twin_of(handle: object) -> Any:
    """Returns anything else as it is, so that the twin's method refuses it."""
    return handle._twin if isinstance(handle, _Facade) else handle


def _iterate[T](items: AsyncIterator[T]) -> Iterator[T]:
    while True:
        try:
            yield run(anext(items))
        except StopAsyncIteration:
            return


class Lock(Held):
    """A lock or permits. It renews itself until it is released or lost."""

    def __init__(self, twin: aio.Lock) -> None:
        super().__init__(twin._hold, BLOCKING)
        self._twin = twin
        self._hold.outlives_handle = True

    def release(self) -> bool:
        """Returns False if the lock had been lost. Without a cluster it raises no error, because the hold expires."""
        return run(self._twin.release())

    def wait_lost(self, timeout: Duration | None = None) -> bool:
        """Returns True as soon as the lock is lost or released, and False after the timeout."""
        return run(self._twin.wait_lost(timeout))

    def __enter__(self) -> Lock:
        self._hold.outlives_handle = False
        run(self._twin.__aenter__())
        return self

    def __exit__(self, kind: object, raised: BaseException | None, traceback: object) -> None:
        run(self._twin.__aexit__(kind, raised, traceback))


class Semaphore(_Facade[aio.Semaphore]):
    def acquire(
        self, permits: int = 1, *, ttl: Duration = 30, wait: Duration | None = 10, on_lost: OnLost | None = None
    ) -> Lock:
        """Waits for permits, as `lock` waits for a lock."""
        return Lock(run(self._twin.acquire(permits, ttl=ttl, wait=wait, on_lost=on_lost)))


class Election(_Facade[aio.Election]):
    def campaign(
        self, value: str, *, ttl: Duration = 30, wait: Duration | None = None, on_lost: OnLost | None = None
    ) -> Lock:
        """Waits to become the leader, and publishes the value. Lead while the lock is held. Release it to resign."""
        return Lock(run(self._twin.campaign(value, ttl=ttl, wait=wait, on_lost=on_lost)))

    def leader(self) -> Leader | None:
        return run(self._twin.leader())

    def leaders(self) -> Iterator[Leader | None]:
        """Yields the leader and then each change, until the client closes. It outlasts outages, but may skip a term."""
        return _iterate(self._twin.leaders())


class Cache(_Facade[aio.Cache]):
    def get(self, key: Name, default: Any = None) -> Any:
        return run(self._twin.get(key, default))

    def set(self, key: Name, value: Any, *, ttl: Duration | None = None) -> bool:
        """Returns False if the call has failed open. It is not sent again after an unknown outcome."""
        return run(self._twin.set(key, value, ttl=ttl))

    def delete(self, key: Name) -> bool:
        """Returns whether there was a value. It never fails open, and a running loader's value will not be stored."""
        return run(self._twin.delete(key))

    def get_or_load[T](
        self, key: Name, loader: Callable[[], T], *, ttl: Duration | None = None, wait: Duration | None = 60
    ) -> T:
        """On a miss, one caller in the cluster runs its loader, and the others wait for up to `wait`."""
        value: T = run(self._twin.get_or_load(key, cast(Callable[[], Any], loader), ttl=ttl, wait=wait))
        return value


class CacheNamespace(_Facade[aio.CacheNamespace]):
    def get(self, key: Name, default: Any = None) -> Any:
        return run(self._twin.get(key, default))

    def set(self, key: Name, value: Any, *, tags: Tags = (), ttl: Duration = DAY) -> bool:
        """Returns whether the entry counts. The value counts as read now, so prefer `get_or_load` for a query."""
        return run(self._twin.set(key, value, tags=tags, ttl=ttl))

    def delete(self, key: Name) -> bool:
        """Returns whether there was an entry. The value of a loader that is already running will not be stored."""
        return run(self._twin.delete(key))

    def invalidate(self, tags: Tags) -> None:
        """Once it has returned, no later read gets a value with one of the tags whose load began before the call."""
        run(self._twin.invalidate(tags))

    def clear(self) -> None:
        """Invalidates all entries, with the promise of `invalidate`."""
        run(self._twin.clear())

    def get_or_load[T](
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
    def run(self) -> None:
        """Works until `stop`, Ctrl-C, a cancellation or a permanent error. It outlasts outages.

        It then waits for the running handlers. A cancellation cancels them too, and their work returns to the queue.
        """
        run(self._twin.run())

    def stop(self) -> None:
        """Makes `run` return once the running handlers have ended. Any thread or signal handler may call it."""
        self._twin.stop()


class Queue(_Facade[aio.Queue]):
    def publish(
        self,
        data: Any,
        *,
        delay: Duration | None = None,
        priority: int | None = None,
        group: Name | None = None,
        dedupe_id: Name | None = None,
        expires: Duration | None = None,
    ) -> Published:
        """Stores a JSON value once, however often the client has to retry."""
        return run(
            self._twin.publish(data, delay=delay, priority=priority, group=group, dedupe_id=dedupe_id, expires=expires)
        )

    def publish_batch(self, messages: Iterable[NewMessage]) -> list[Published]:
        """Stores messages in order, in atomic parts of up to 1,000 and about 1 MB. Each has the arguments of `publish`.

        After a failure, `details["published"]` lists the stored ones, and the next `details["uncertain"]` may be too.
        """
        return run(self._twin.publish_batch(messages))

    def worker(
        self,
        handler: Callable[[Job], object],
        *,
        concurrency: int = 1,
        visibility: Duration | None = None,
        handler_timeout: Duration | None = None,
    ) -> Worker:
        """Returns a worker, which `run` starts. `visibility` is how long a dead worker keeps its messages.

        After `handler_timeout`, the delivery fails. A task is cancelled then, but a thread keeps running.
        """
        return Worker(
            self._twin.worker(handler, concurrency=concurrency, visibility=visibility, handler_timeout=handler_timeout)
        )


class ClaimedJob(JobView):
    """One attempt of a job, as its handler sees it."""

    def __init__(self, twin: aio.ClaimedJob) -> None:
        # The view's constructor would run the application's `loads` a second time.
        vars(self).update(vars(twin))
        self._twin = twin

    def set_progress(self, progress: Any) -> None:
        """Reports a number or another JSON value. It raises `delivery_lost` if the job is no longer held."""
        run(self._twin.set_progress(progress))

    def log(self, row: str) -> None:
        """Appends a row to the job's log."""
        run(self._twin.log(row))

    def children_results(self) -> dict[str, Any]:
        """Returns the results of the job's completed children in a flow, by `PREFIX:QUEUE:ID` as in BullMQ."""
        return run(self._twin.children_results())


class JobQueue(_Facade[aio.JobQueue]):
    def add(self, name: str, data: Any, **options: Unpack[JobOptions]) -> AddedJob:
        """Stores a job once, however often the client has to retry."""
        return run(self._twin.add(name, data, **options))

    def add_many(self, jobs: Iterable[NewJob]) -> list[AddedJob]:
        """Stores all of up to 1,000 jobs, or none. Each is a dict with the arguments of `add`."""
        return run(self._twin.add_many(jobs))

    def add_flow(
        self, name: str, data: Any, children: Iterable[FlowChild], **options: Unpack[FlowOptions]
    ) -> AddedFlow:
        """Stores a job that waits for its children: all of up to 1,000 jobs in 20 levels, or none.

        Each child is a dict with these arguments, and with its `queue` and `on_failure`.
        """
        return run(self._twin.add_flow(name, data, children, **options))

    def get(self, job: JobRef) -> JobInfo | None:
        """Returns None if the queue has no such job."""
        return run(self._twin.get(job))

    def result(self, job: JobRef, *, wait: Duration | None = 60) -> Any:
        """Waits for a job's result. It raises `JobFailedError`, or `JobPendingError` when the wait has ended.

        Pass what `add` has returned, which also finds a job that is removed as it finishes. None waits indefinitely.
        """
        return run(self._twin.result(job, wait=wait))

    def search(
        self, *, order: Literal["oldest", "newest"] = "oldest", **conditions: Unpack[JobFilter]
    ) -> Iterator[JobInfo]:
        """Yields each job that meets all conditions, once. It reads the queue in steps, as the loop proceeds."""
        return _iterate(self._twin.search(order=order, **conditions))

    def logs(self, job: JobRef) -> list[str]:
        """Returns a job's log, the oldest row first."""
        return run(self._twin.logs(job))

    def log(self, job: JobRef, row: str) -> None:
        """Appends a row to a job's log."""
        run(self._twin.log(job, row))

    def children(
        self, job: JobRef, *, kind: Literal["processed", "unprocessed", "ignored", "failed"] = "processed"
    ) -> list[JobChild]:
        """Lists a parent's children of one kind. The `processed` ones have completed, and have results."""
        return run(self._twin.children(job, kind=kind))

    def set_data(self, job: JobRef, data: Any, *, if_version: str | ANY_VERSION | None = ANY_VERSION) -> None:
        """Replaces a job's data. An attempt that is under way keeps the old data.

        With a job's `version` as `if_version`, each change raises `VersionMismatchError` if the job has changed since.
        """
        run(self._twin.set_data(job, data, if_version=if_version))

    def retry(
        self, job: JobRef, *, reset_attempts: bool = False, if_version: str | ANY_VERSION | None = ANY_VERSION
    ) -> None:
        """Runs a failed or completed job again."""
        run(self._twin.retry(job, reset_attempts=reset_attempts, if_version=if_version))

    def promote(self, job: JobRef, *, if_version: str | ANY_VERSION | None = ANY_VERSION) -> None:
        """Ends a job's delay."""
        run(self._twin.promote(job, if_version=if_version))

    def cancel(
        self, job: JobRef, reason: str | None = None, *, if_version: str | ANY_VERSION | None = ANY_VERSION
    ) -> None:
        """Asks the worker of an active job to stop. Use `remove` for a job that has not started."""
        run(self._twin.cancel(job, reason, if_version=if_version))

    def remove(
        self, job: JobRef, *, let_parent_run: bool = False, if_version: str | ANY_VERSION | None = ANY_VERSION
    ) -> bool:
        """Removes a job with its children, and returns whether there was such a job. An active one cannot be removed.

        A child for which its parent waits needs `let_parent_run`, because the parent then runs without it.
        """
        return run(self._twin.remove(job, let_parent_run=let_parent_run, if_version=if_version))

    def errors(self, **conditions: Unpack[JobFilter]) -> list[JobErrorGroup]:
        """Counts the matching failed jobs by their error, the most frequent first."""
        return run(self._twin.errors(**conditions))

    def retry_matches(
        self,
        *,
        reset_attempts: bool = False,
        dry_run: bool = False,
        after: str | None = None,
        **conditions: Unpack[JobFilter],
    ) -> JobBulkResult:
        """Runs all matching failed jobs again, or the completed ones if `state` says so. `dry_run` only counts them."""
        return run(self._twin.retry_matches(reset_attempts=reset_attempts, dry_run=dry_run, after=after, **conditions))

    def remove_matches(
        self,
        *,
        all: bool = False,
        let_parent_run: bool = False,
        dry_run: bool = False,
        after: str | None = None,
        **conditions: Unpack[JobFilter],
    ) -> JobBulkResult:
        """Removes all matching jobs with their children. Removing a whole `state` needs `all`."""
        return run(
            self._twin.remove_matches(
                all=all, let_parent_run=let_parent_run, dry_run=dry_run, after=after, **conditions
            )
        )

    def pause(self) -> None:
        """Lets no further job start. Active jobs go on, and new jobs are accepted."""
        run(self._twin.pause())

    def resume(self) -> None:
        """Lets jobs start again."""
        run(self._twin.resume())

    def stats(self) -> JobQueueStats:
        """Returns the number of jobs in each state, and the queue's limits and workers."""
        return run(self._twin.stats())

    def history(self, *, range: Literal["hour", "day"] = "day") -> list[JobHistoryStep]:
        """Returns the counts and the backlog of the last hour or day in steps, as one node has recorded them."""
        return run(self._twin.history(range=range))

    def set_scheduler(self, scheduler: Name, **options: Unpack[SchedulerOptions]) -> datetime:
        """Creates or replaces a scheduler, which adds a job at the times of `cron` or `every`. Returns the first."""
        return run(self._twin.set_scheduler(scheduler, **options))

    def schedulers(self) -> list[JobScheduler]:
        """Lists the schedulers, the next due first."""
        return run(self._twin.schedulers())

    def restart_scheduler(self, scheduler: Name) -> bool:
        """Adds the next job of a scheduler that has stopped. Returns False if it already has a next job."""
        return run(self._twin.restart_scheduler(scheduler))

    def remove_scheduler(self, scheduler: Name) -> bool:
        """Returns whether there was such a scheduler."""
        return run(self._twin.remove_scheduler(scheduler))

    def worker(
        self,
        handler: Callable[[ClaimedJob], object],
        *,
        concurrency: int = 1,
        visibility: Duration = 30,
        handler_timeout: Duration | None = None,
        max_stalls: int = 1,
        limiter: StartLimit | None = None,
        group: GroupLimits | None = None,
    ) -> Worker:
        """Returns a worker, which `run` starts. The handler's return value is the job's result.

        `visibility` is how long a dead worker keeps its jobs. `limiter` and `group` apply across all workers.
        """
        BLOCKING.check_function("The handler", handler)
        return Worker(
            self._twin.worker(
                lambda job: handler(ClaimedJob(job)),
                concurrency=concurrency,
                visibility=visibility,
                handler_timeout=handler_timeout,
                max_stalls=max_stalls,
                limiter=limiter,
                group=group,
            )
        )


class Listener(_Facade[aio.Listener]):
    """Yields a topic's events until it or its client is closed. It outlasts outages."""

    @property
    def position(self) -> int:
        """The `after` with which another listener would continue. It stays before an event whose handling raises."""
        return self._twin.position

    def close(self) -> None:
        """Ends the loop before its next event. Any thread or signal handler may call it."""
        self._twin.close()

    def __iter__(self) -> Listener:
        return self

    def __next__(self) -> Event:
        try:
            return run(anext(self._twin))
        except StopAsyncIteration:
            raise StopIteration from None

    def __enter__(self) -> Listener:
        return self

    def __exit__(self, *raised: object) -> None:
        self._twin._leave(raised[0] is not None)


class Topic(_Facade[aio.Topic]):
    def publish(self, data: Any, *, key: Name | None = None, dedupe_id: Name | None = None) -> Position:
        """Stores an event once, however often the client has to retry, and returns its position."""
        return run(self._twin.publish(data, key=key, dedupe_id=dedupe_id))

    def publish_batch(self, events: Iterable[NewEvent]) -> list[Position]:
        """Stores all of up to 1,000 events in their order, or none. Each is a dict with the arguments of `publish`."""
        return run(self._twin.publish_batch(events))

    def listen(
        self, *, after: int | str | None = None, keys: Keys | None = None, on_gap: OnGap | None = None
    ) -> Listener:
        """Starts a listener, which yields each later event once and in order, or calls `on_gap` in its place.

        `after` is a position, or "start" for all events that are kept. Without `on_gap`, the loop raises at a gap.
        """
        return Listener(run(self._twin.listen(after=after, keys=keys, on_gap=on_gap)))

    def subscribe(self, queue: str, *, keys: Keys | None = None, group_by_key: bool = False) -> None:
        """Makes each later event whose key matches enter the queue once, as a message. A repeat replaces the options.

        With `group_by_key`, the events of one key are handled one at a time, in order.
        """
        run(self._twin.subscribe(queue, keys=keys, group_by_key=group_by_key))

    def unsubscribe(self, queue: str, *, drop_backlog: bool = False) -> bool:
        """Returns whether the queue was subscribed. It still gets the earlier events, unless an operator drops them."""
        return run(self._twin.unsubscribe(queue, drop_backlog=drop_backlog))

    def configure(
        self, *, retention: Duration | None = None, max_bytes: int | None = None, dedupe_window: Duration | None = None
    ) -> TopicSettings:
        """Changes the given settings, and returns all of them."""
        return run(self._twin.configure(retention=retention, max_bytes=max_bytes, dedupe_window=dedupe_window))

    def stats(self) -> TopicStats:
        """Returns what the topic keeps, and how far each subscribed queue is behind."""
        return run(self._twin.stats())


class StoreListener[T = Any](_Facade[aio.StoreListener[T]]):
    """Keeps `values` current until it or its client is closed. It outlasts outages."""

    @property
    def values(self) -> LiveValues[T]:
        """A read-only mapping that follows the store. Reading it sends no request."""
        return self._twin.values

    def close(self) -> None:
        """Stops before the next change. Any thread or signal handler may call it."""
        self._twin.close()

    def wait_closed(self, timeout: Duration | None = None) -> bool:
        """Returns True once the listener has stopped, and False after the timeout. It raises what has stopped it."""
        return run(self._twin.wait_closed(timeout))

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *raised: object) -> None:
        self.close()


class Transaction[T = Any](_Facade[aio.Transaction[T]]):
    """Each method adds an operation and returns the transaction. Only `commit` sends a request."""

    def check(self, key: Name, version: str) -> Self:
        """Requires the version that the key has before the transaction. "none" stands for a key that does not exist."""
        self._twin.check(key, version)
        return self

    def set(
        self, key: Name, value: T, *, ttl: Duration | None = None, if_version: str | ANY_VERSION = ANY_VERSION
    ) -> Self:
        self._twin.set(key, value, ttl=ttl, if_version=if_version)
        return self

    def delete(self, key: Name, *, if_version: str | ANY_VERSION = ANY_VERSION) -> Self:
        self._twin.delete(key, if_version=if_version)
        return self

    def increment(
        self, key: Name, by: int = 1, *, min: int | None = None, max: int | None = None, ttl: Duration | None = None
    ) -> Self:
        self._twin.increment(key, by, min=min, max=max, ttl=ttl)
        return self

    def publish(
        self,
        target: Queue | Topic,
        data: Any,
        *,
        delay: Duration | None = None,
        priority: int | None = None,
        group: Name | None = None,
        dedupe_id: Name | None = None,
        expires: Duration | None = None,
        key: Name | None = None,
    ) -> Self:
        """Sends a message or an event if the transaction commits. The options are those of the target's `publish`."""
        twin = _twin_of(target)
        self._twin.publish(
            twin, data, delay=delay, priority=priority, group=group, dedupe_id=dedupe_id, expires=expires, key=key
        )
        return self

    def add(self, queue: JobQueue, name: str, data: Any, **options: Unpack[JobOptions]) -> Self:
        """Adds a job if the transaction commits."""
        self._twin.add(_twin_of(queue), name, data, **options)
        return self

    def ack(self, delivery: Job | str) -> Self:
        """Acks a message of the queue with the store's name. The commit raises `stale_attempt` if that is too late.

        Pass a worker's delivery, a received message's `ack_token`, or a webhook's header `mufakat-ack-token`.
        """
        self._twin.ack(delivery)
        return self

    def commit(self) -> Committed:
        """Applies all operations once, however often the client has to retry, or none. It can be called only once."""
        return run(self._twin.commit())


class Store[T = Any](_Facade[aio.Store[T]]):
    """A durable, ordered map of keys to values of the type `T`. The type is not checked when the program runs."""

    @overload
    def get(self, key: Name) -> T | None: ...

    @overload
    def get[D](self, key: Name, default: D) -> T | D: ...

    def get(self, key: Name, default: Any = None) -> Any:
        """Returns `default` if the key does not exist. `read` tells that from a stored None."""
        return run(self._twin.get(key, default))

    def read(self, key: Name) -> Entry[T] | None:
        """Returns the value with its version, or None if the key does not exist."""
        return run(self._twin.read(key))

    def read_many(self, keys: Iterable[Name]) -> builtins.list[Entry[T] | None]:
        """Reads up to 1,000 keys atomically, and returns what `read` would return for each."""
        return run(self._twin.read_many(keys))

    def set(
        self, key: Name, value: T, *, ttl: Duration | None = None, if_version: str | ANY_VERSION = ANY_VERSION
    ) -> str:
        """Returns the new version. Without `ttl`, the key does not expire, even if it had a TTL.

        It raises `VersionMismatchError` unless the key has `if_version`. "none" stands for a key that does not exist.
        """
        return run(self._twin.set(key, value, ttl=ttl, if_version=if_version))

    def delete(self, key: Name, *, if_version: str | ANY_VERSION = ANY_VERSION) -> bool:
        """Returns whether the key existed. Of several concurrent calls, only one returns True."""
        return run(self._twin.delete(key, if_version=if_version))

    def increment(
        self, key: Name, by: int = 1, *, min: int | None = None, max: int | None = None, ttl: Duration | None = None
    ) -> int:
        """Returns the new integer, or raises `OutOfRangeError`. A missing key counts as 0, and only it gets `ttl`."""
        return run(self._twin.increment(key, by, min=min, max=max, ttl=ttl))

    @overload
    def update(
        self, key: Name, function: Callable[[T], T | UNCHANGED], *, default: T, ttl: Duration | None = None
    ) -> T: ...

    @overload
    def update(
        self, key: Name, function: Callable[[T | None], T | UNCHANGED], *, ttl: Duration | None = None
    ) -> T | None: ...

    def update(
        self, key: Name, function: Callable[[Any], Any], *, default: Any = None, ttl: Duration | None = None
    ) -> Any:
        """Replaces the value with the function's result, and returns it. Without `ttl`, the key keeps its expiry.

        The function gets the value, or a copy of `default`, and runs again after a conflict. It can return `UNCHANGED`.
        """
        return run(self._twin.update(key, function, default=default, ttl=ttl))

    def list(
        self,
        *,
        prefix: str = "",
        after: Name | None = None,
        before: Name | None = None,
        reverse: bool = False,
        limit: int | None = None,
    ) -> Iterator[Entry[T]]:
        """Yields entries in the order of their keys, between exclusive bounds. It reads pages as the loop proceeds."""
        return _iterate(self._twin.list(prefix=prefix, after=after, before=before, reverse=reverse, limit=limit))

    def listen(self, handler: OnChanges[T] | None = None, *, prefix: str = "") -> StoreListener[T]:
        """Loads the keys with the prefix into the listener's `values`, and keeps them current until it is closed.

        The handler gets a list of the current entries before this returns, and then one of each transaction's changes.
        """
        return StoreListener(run(self._twin.listen(handler, prefix=prefix)))

    def transaction(self, *, dedupe_id: Name | None = None, dedupe_window: Duration | None = None) -> Transaction[T]:
        """Collects operations, which `commit` applies as one or not at all.

        For `dedupe_window`, a day by default, a later transaction with the same `dedupe_id` only acks its deliveries.
        """
        return Transaction(self._twin.transaction(dedupe_id=dedupe_id, dedupe_window=dedupe_window))

    def stats(self) -> StoreStats:
        """Returns the store's size, and the effects that wait for their targets."""
        return run(self._twin.stats())

    def drop(self) -> int:
        """Deletes all keys and dedupe ids, and returns the number of keys. It needs an operator."""
        return run(self._twin.drop())


class RateLimit(_Facade[aio.RateLimit]):
    def take(self, key: Name, cost: int = 1) -> RateDecision:
        """Counts a call, unless it exceeds the key's limit. It is not sent again after an unknown outcome."""
        return run(self._twin.take(key, cost))

    def reset(self, key: Name) -> None:
        """Gives the key its whole limit again."""
        run(self._twin.reset(key))


class Ledger(_Facade[aio.Ledger]):
    @overload
    def submit(
        self,
        operation: Mapping[str, Any],
        *,
        identity: tuple[str, int] | None = None,
        certificate: Literal[True] = True,
    ) -> Receipt: ...

    @overload
    def submit(
        self, operation: Mapping[str, Any], *, identity: tuple[str, int] | None = None, certificate: bool
    ) -> Confirmation: ...

    def submit(
        self, operation: Mapping[str, Any], *, identity: tuple[str, int] | None = None, certificate: bool = True
    ) -> Confirmation:
        """Appends a JSON object once. After an unknown outcome, submit it again with `error.details["identity"]`.

        `certificate=False` saves the work for the proof. You then trust the answering node.
        """
        return run(self._twin.submit(operation, identity=identity, certificate=certificate))


class Cluster(_Facade[aio.Cluster]):
    def lock(
        self,
        name: Name,
        *,
        ttl: Duration = 30,
        wait: Duration | None = 10,
        shared: bool = False,
        on_lost: OnLost | None = None,
    ) -> Lock:
        """Waits for a lock, or raises `LockHeldError`. Each call is a separate holder, even in one thread.

        `ttl` is how long a crashed holder blocks others. A `wait` of None waits indefinitely.
        """
        return Lock(run(self._twin.lock(name, ttl=ttl, wait=wait, shared=shared, on_lost=on_lost)))

    def try_lock(
        self, name: Name, *, ttl: Duration = 30, wait: Duration = 0, shared: bool = False, on_lost: OnLost | None = None
    ) -> Lock | None:
        """Returns None if the lock is taken."""
        lock = run(self._twin.try_lock(name, ttl=ttl, wait=wait, shared=shared, on_lost=on_lost))
        return None if lock is None else Lock(lock)

    def semaphore(self, name: Name, limit: int) -> Semaphore:
        """Names a semaphore. All of its users must give the same limit."""
        return Semaphore(self._twin.semaphore(name, limit))

    def election(self, name: Name) -> Election:
        return Election(self._twin.election(name))

    def check_fence(self, resource: Name, token: int) -> None:
        """Records the fencing token, or raises `StaleTokenError` if the resource has seen a larger one."""
        run(self._twin.check_fence(resource, token))

    def claim(self, name: Name, *, keep: Duration) -> bool:
        """Returns True for the first call with this name, and False for all others until `keep` has passed."""
        return run(self._twin.claim(name, keep=keep))

    def cache(self, *, fail_open: bool = False) -> Cache:
        """Returns the plain keys of the cache, which have no tags."""
        return Cache(self._twin.cache(fail_open=fail_open))

    def cache_namespace(self, name: str, *, fail_open: bool = False) -> CacheNamespace:
        return CacheNamespace(self._twin.cache_namespace(name, fail_open=fail_open))

    def queue(self, name: str) -> Queue:
        return Queue(self._twin.queue(name))

    def job_queue(self, name: str) -> JobQueue:
        """Names a queue of jobs, as `NAME` or as `PREFIX:NAME`. It is the queue that BullMQ has by that name."""
        return JobQueue(self._twin.job_queue(name))

    def job_queues(self, *, prefix: str = "") -> list[JobQueueSummary]:
        """Lists the job queues with their counts. `prefix` is the beginning of their names, which are `PREFIX:NAME`."""
        return run(self._twin.job_queues(prefix=prefix))

    def topic(self, name: Name) -> Topic:
        """Names a topic. It exists from its first use, and vanishes when it is unused."""
        return Topic(self._twin.topic(name))

    def store(self, name: Name) -> Store[Any]:
        """Names a store. It exists while it has keys. Declare the result as `Store[T]` to give its values a type."""
        return Store(self._twin.store(name))

    def rate_limit(self, name: str, *, limit: int, window: Duration) -> RateLimit:
        """Names a rate limit. A key may take `limit` at once, and regains that within `window`."""
        return RateLimit(self._twin.rate_limit(name, limit=limit, window=window))

    def request(self, method: str, path: str, fields: Mapping[str, Any] | None = None) -> dict[str, Any]:
        """Sends any request of the HTTP API, with fail-over. Only a read is sent again after an unknown outcome."""
        return run(self._twin.request(method, path, fields))

    def close(self) -> None:
        """Ends the waits, stops the workers and releases the locks. The end of the interpreter does the same."""
        run(self._twin.close())

    @property
    def ledger(self) -> Ledger:
        return Ledger(self._twin.ledger)

    def once[**P, T](
        self, name: str, *, every: Duration, ignore: str | Iterable[str] = ()
    ) -> Callable[[Callable[P, T]], Callable[P, T | None]]:
        """Decorates a scheduled job, so that it runs at most once in each period. The other calls return None.

        The name has the job's parameters in braces, as in `"sync:{tenant}"`. List any other parameter in `ignore`:
        calls that differ only in those count as the same job.
        """
        once = Once(self._twin._client, name, every, ignore)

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
