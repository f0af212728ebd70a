"""The options of jobs. They have the names and the units of the HTTP API, which checks them."""

import difflib
from collections.abc import Iterable, Mapping
from datetime import datetime, timedelta
from typing import Any, Literal, TypedDict
from uuid import UUID
from zoneinfo import ZoneInfo

from . import _limits as limits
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


class FlowOptions(_SharedOptions, total=False):
    id: str | UUID
    delay: Duration


class FlowChild(FlowOptions, total=False):
    name: str
    data: Any
    queue: str
    on_failure: Literal["wait", "fail", "ignore", "remove", "continue"]
    children: Iterable[FlowChild]


class JobOptions(FlowOptions, total=False):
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
        elif value is not None and name == "children":
            fields[name] = value
        elif value is not None:
            fields[name] = to_plain(name, value)
    return fields


def to_filter(conditions: JobFilter, serializer: Serializer) -> Fields:
    fields = to_fields(JobFilter, conditions, serializer)
    if "value" in conditions and "field" in fields:
        # A request leaves None out. The node compares values by their text.
        fields.setdefault("value", "null")
    return fields


def to_children(children: object, serializer: Serializer) -> list[Fields]:
    """The limits of a flow also end the recursion if a dict is its own descendant."""
    count = 1

    def convert(given: object, level: int) -> list[Fields]:
        nonlocal count
        if not isinstance(given, Iterable) or isinstance(given, Mapping | str):
            raise bad_request(f"children must be a list of dicts, not {type(given).__name__}.")
        converted = []
        for child in given:
            count += 1
            if level > limits.MAX_FLOW_DEPTH or count > limits.MAX_FLOW_JOBS:
                raise bad_request(f"A flow has at most {limits.MAX_FLOW_JOBS} jobs in {limits.MAX_FLOW_DEPTH} levels.")
            converted.append(fields := to_fields(FlowChild, child, serializer))
            if "children" in fields:
                fields["children"] = convert(fields["children"], level + 1)
        return converted

    return convert(children, 2)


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
