"""What the methods of a job queue return."""

from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Any

from ._job_types import JobState, StartLimit
from ._routes import Fields
from ._serializer import Serializer
from ._values import Name

_EPOCH = datetime.fromtimestamp(0, UTC)
_LATEST = datetime(9999, 12, 31, tzinfo=UTC)
"""The last day of `datetime`. Its start can still be converted to every time zone."""


@dataclass(frozen=True)
class AddedJob:
    id: str
    """For a duplicate, this is the id of the existing job."""
    after: str
    """A position in the queue's events, from which `result` finds the outcome of a job that has been removed."""
    duplicate: bool | None = None
    """The job was not added, because of its `id` or `deduplication`. None until all nodes are newer than 0.7.0."""
    queue: str | None = None
    """`PREFIX:NAME`"""


@dataclass(frozen=True, kw_only=True)
class AddedFlow(AddedJob):
    ids: tuple[str, ...]
    """The ids of the added jobs, depth first, beginning with the root's."""


@dataclass(frozen=True)
class JobChild:
    queue: str
    """`PREFIX:NAME`"""
    id: str
    result: Any
    """Only a `processed` child has a result, and only an `ignored` one a reason."""
    reason: str | None


@dataclass(frozen=True)
class JobInfo:
    """A job as it was when it was read."""

    id: str
    name: str
    state: JobState
    data: Any
    result: Any
    reason: str | None
    """Why its last attempt has failed."""
    stack: list[str]
    """The stack traces of its failed attempts, the latest last."""
    progress: Any
    priority: int
    attempts: int
    attempts_made: int
    stalls: int
    group: str | None
    scheduler: str | None
    added_at: datetime
    due_at: datetime | None
    started_at: datetime | None
    finished_at: datetime | None
    deduplication_id: str | None = None
    parent: tuple[str, str] | None = None
    """The queue and the id of its parent in a flow."""
    worker: str | None = None
    options: Any = None
    """All its options, with BullMQ's names and units."""
    version: str | None = None
    """Changes with its state, attempt or data. Pass it as `if_version`."""
    queue: str | None = None
    """`PREFIX:NAME`"""


@dataclass(frozen=True)
class JobScheduler:
    id: str
    name: str
    data: Any
    cron: str | None
    zone: str | None
    every: float | None
    limit: int | None
    start_at: datetime | None
    end_at: datetime | None
    iterations: int
    """How many jobs it has added. The latest is due at `next_at`."""
    next_at: datetime


@dataclass(frozen=True)
class JobErrorGroup:
    error: str
    """The first line of the reason, with ids masked. Pass it as `error_group`."""
    count: int
    example: str
    """The id of one of its jobs."""
    first_at: datetime | None
    last_at: datetime | None


@dataclass(frozen=True)
class JobBulkResult:
    count: int
    """The jobs that were changed, or would be."""
    skipped: int
    """The matches that were left alone, such as running jobs."""
    awaited: int
    """The skipped matches for which a flow's parent waits."""
    start: str | None
    """Only a dry run has it. With it as `after`, the real run leaves the jobs alone that have arrived since."""


@dataclass(frozen=True)
class JobQueueSummary:
    name: str
    """`PREFIX:NAME`"""
    paused: bool
    waiting: int
    delayed: int
    waiting_children: int
    active: int
    completed: int
    failed: int
    oldest_waiting: float
    """For how many seconds the oldest waiting job has been ready to run."""
    no_worker: bool
    full: bool
    totals: dict[str, int]
    """The counts since the queue was created, which include the jobs that have been removed."""


@dataclass(frozen=True)
class JobQueueStats(JobQueueSummary):
    exists: bool
    bytes: int
    max_bytes: int
    concurrency: int | None
    rate_limit: StartLimit | None
    rate_limited: float
    """The seconds until `rate_limit` lets the next job start."""
    workers: list[dict[str, str]]
    worker_count: int


@dataclass(frozen=True)
class JobHistoryStep:
    at: datetime
    added: int
    completed: int
    failed: int
    depth: int
    """The most jobs that were waiting during the step."""
    oldest_wait: float
    partial: bool
    """The node has missed a sample, or the step is not over."""


JobRef = AddedJob | JobInfo | JobChild | Name
"""A job, or its id."""


def to_job_info(queue: str, job: Fields, serializer: Serializer) -> JobInfo:
    def value(name: str) -> Any:
        return serializer.to_value(job[name]) if name in job else None

    return JobInfo(
        queue=queue,
        id=job["id"],
        name=job["name"],
        state=job["state"],
        data=value("data"),
        result=value("result"),
        reason=job.get("reason"),
        stack=job.get("stack", []),
        progress=value("progress"),
        priority=job["priority"],
        attempts=job["attempts"],
        attempts_made=job["attempts_made"],
        stalls=job["stalls"],
        group=job.get("group"),
        scheduler=job.get("scheduler"),
        added_at=to_datetime(job["added_at_ms"]),
        due_at=_moment(job, "due_at_ms"),
        started_at=_moment(job, "started_at_ms"),
        finished_at=_moment(job, "finished_at_ms"),
        deduplication_id=job.get("deduplication_id"),
        parent=(job["parent"]["queue"], job["parent"]["id"]) if "parent" in job else None,
        worker=job.get("worker"),
        options=job.get("options"),
        version=job.get("version"),
    )


def to_child(child: Fields, serializer: Serializer) -> JobChild:
    result = serializer.to_value(child["result"]) if "result" in child else None
    return JobChild(child["queue"], child["id"], result, child.get("reason"))


def to_scheduler(scheduler: Fields, serializer: Serializer) -> JobScheduler:
    return JobScheduler(
        id=scheduler["scheduler"],
        name=scheduler["name"],
        data=serializer.to_value(scheduler["data"]),
        cron=scheduler.get("cron"),
        zone=scheduler.get("zone"),
        every=scheduler["every_ms"] / 1000 if "every_ms" in scheduler else None,
        limit=scheduler.get("limit"),
        start_at=_moment(scheduler, "start_at_ms"),
        end_at=_moment(scheduler, "end_at_ms"),
        iterations=scheduler["iterations"],
        next_at=to_datetime(scheduler["next_at_ms"]),
    )


def to_error_group(parts: list[Fields]) -> JobErrorGroup:
    """Adds up what several replies have reported of one group."""
    times = [to_datetime(part[name]) for part in parts for name in ("first_at_ms", "last_at_ms") if name in part]
    count = sum(part["count"] for part in parts)
    first, last = min(times, default=None), max(times, default=None)
    return JobErrorGroup(parts[0]["error"], count, parts[0]["example"], first, last)


def to_summary(queue: Fields) -> JobQueueSummary:
    counts = ("waiting", "delayed", "waiting_children", "active", "completed", "failed")
    return JobQueueSummary(
        name=queue["queue"],
        paused=queue["paused"],
        oldest_waiting=queue["oldest_waiting_ms"] / 1000,
        no_worker=queue.get("no_worker", False),
        full=queue.get("full", False),
        totals=queue["totals"],
        **{name: queue[name] for name in counts},
    )


def to_stats(queue: Fields) -> JobQueueStats:
    limit = queue.get("rate_limit")
    return JobQueueStats(
        concurrency=queue.get("concurrency"),
        rate_limit={"max": limit["max"], "duration": limit["duration_ms"] / 1000} if limit else None,
        rate_limited=queue["rate_limited_ms"] / 1000,
        **{name: queue[name] for name in ("exists", "bytes", "max_bytes", "workers", "worker_count")},
        **vars(to_summary(queue)),
    )


def to_history_step(point: Fields) -> JobHistoryStep:
    return JobHistoryStep(
        at=to_datetime(point["at_ms"]),
        oldest_wait=point["oldest_wait_ms"] / 1000,
        partial=point.get("partial", False),
        **{name: point[name] for name in ("added", "completed", "failed", "depth")},
    )


def to_datetime(wall_ms: int) -> datetime:
    """BullMQ accepts delays and timestamps far beyond the year 9999. Such a time becomes that year's last day."""
    return _EPOCH + min(timedelta(milliseconds=wall_ms), _LATEST - _EPOCH)


def _moment(fields: Fields, name: str) -> datetime | None:
    return to_datetime(fields[name]) if name in fields else None
