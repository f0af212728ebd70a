"""The options and the views of jobs. The options have the names and the units of the HTTP API, which checks them."""

import difflib
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Any, Literal, TypedDict
from uuid import UUID
from zoneinfo import ZoneInfo

from ._errors import bad_request
from ._routes import Fields
from ._serializer import Serializer
from ._values import Duration, Name, text

JobState = Literal["waiting", "delayed", "waiting_children", "active", "completed", "failed"]


class Backoff(TypedDict, total=False):
    type: Literal["fixed", "exponential"]
    delay: Duration
    jitter: float


class StartLimit(TypedDict):
    """At most `max` jobs start in each `duration`."""

    max: int
    duration: Duration


class GroupLimits(TypedDict, total=False):
    concurrency: int
    limit: StartLimit


class Group(GroupLimits):
    id: Name


class Retention(TypedDict, total=False):
    count: int
    age: Duration


class Deduplication(TypedDict, total=False):
    id: Name
    ttl: Duration
    extend: bool
    replace: bool


class _SharedOptions(TypedDict, total=False):
    priority: int
    attempts: int
    backoff: Backoff
    group: Group
    remove_on_complete: bool | int | Retention
    remove_on_fail: bool | int | Retention


class JobOptions(_SharedOptions, total=False):
    id: str | UUID
    delay: Duration
    deduplication: Deduplication


class NewJob(JobOptions, total=False):
    name: str
    data: Any


class SchedulerOptions(_SharedOptions, total=False):
    cron: str
    every: Duration
    zone: str | ZoneInfo
    limit: int
    start_at: datetime
    end_at: datetime
    name: str
    data: Any


class JobFilter(TypedDict, total=False):
    state: JobState
    id: Name
    name: str
    anywhere: str
    text: str
    field: str
    value: str | float | bool | UUID | None
    error: str
    error_group: str
    since: datetime
    until: datetime


@dataclass(frozen=True)
class AddedJob:
    id: str
    """For a duplicate, this is the id of the existing job."""
    after: str
    """A position in the queue's events, from which `result` finds the outcome of a job that has been removed."""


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


JobRef = AddedJob | JobInfo | Name
"""A job, or its id."""

_TIMES = ("start_at", "end_at", "since", "until")
_NESTED: dict[str, type] = {
    "backoff": Backoff,
    "deduplication": Deduplication,
    "group": Group,
    "limit": StartLimit,
    "limiter": StartLimit,
    "remove_on_complete": Retention,
    "remove_on_fail": Retention,
}


def to_fields(kind: type, options: object, serializer: Serializer) -> Fields:
    """Converts options that should fit the `TypedDict` `kind`. None stands for an option's default."""
    if not isinstance(options, Mapping):
        raise bad_request(f'A job must be a dict such as {{"name": …, "data": …}}, not {type(options).__name__}.')
    fields: Fields = {}
    for name, value in options.items():
        _check_name("The call", kind, name)
        if name == "data":
            fields[name] = serializer.to_data(value)
        elif value is not None and name in _TIMES:
            if not isinstance(value, datetime):
                raise bad_request(f"{name} must be a datetime, not {type(value).__name__}.")
            fields[f"{name}_ms"] = round(value.timestamp() * 1000)
        elif value is not None:
            fields[name] = to_plain(name, value)
    return fields


def to_plain(name: str, value: object, kind: type | None = None) -> object:
    """Replaces the types of Python that options may have, and checks the names in a dict of options."""
    if isinstance(value, Mapping):
        members = {key: member for key, member in value.items() if member is not None}
        if kind := kind or _NESTED.get(name):
            for key in members:
                _check_name(name, kind, key)
        return {key: to_plain(key, member) for key, member in members.items()}
    if isinstance(value, ZoneInfo):
        return value.key
    if isinstance(value, timedelta):
        return value.total_seconds()
    return text(name, value) if name == "id" or isinstance(value, UUID) else value


def _check_name(owner: str, kind: type, name: object) -> None:
    known = kind.__annotations__
    if name not in known:
        close = difflib.get_close_matches(str(name), known, n=1, cutoff=0.8)
        advice = f" (did you mean {close[0]!r}?)" if close else f". It has {', '.join(sorted(known))}"
        raise bad_request(f"{owner} has no option {name!r}{advice}.")


def to_job_info(job: Fields, serializer: Serializer) -> JobInfo:
    def value(name: str) -> Any:
        return serializer.to_value(job[name]) if name in job else None

    def moment(name: str) -> datetime | None:
        return to_datetime(job[name]) if name in job else None

    return JobInfo(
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
        due_at=moment("due_at_ms"),
        started_at=moment("started_at_ms"),
        finished_at=moment("finished_at_ms"),
    )


def to_datetime(wall_ms: int) -> datetime:
    return datetime.fromtimestamp(wall_ms / 1000, UTC)
