"""What a store, its transactions and its listeners share: the requests, and the conversion of keys and values."""

import re
import reprlib
from collections.abc import AsyncGenerator
from typing import Any

from . import _limits as limits
from ._caller import Call
from ._client import Client
from ._errors import MufakatError, bad_request, copy_error
from ._routes import LIST_KEYS, Fields, Route, check_name
from ._serializer import PLAIN
from ._values import Duration, integer, seconds, text
from ._waiting import Signal

ABSENT = "none"
"""The version of a key that does not exist."""
ANY_VERSION = sentinel("ANY_VERSION")
"""The default of `if_version`. With None, `if_version=entry and entry.version` would overwrite a key created since."""
MAX_INTEGER = 2**53 - 1

_has_scalar_name = re.compile(rb'"(?:[-0-9][-+.0-9e]*|true|false|null)":').search
"""Finds a member whose name may have been a number, a bool or None. It is many times faster than walking the value."""


class StoreAccess:
    def __init__(self, client: Client, name: object) -> None:
        self.client = client
        self.name = text("The store's name", name)

    async def call(self, route: Route, fields: Fields, wait: float = 0, stop: Signal | None = None) -> Fields:
        call = Call(route, {"store": self.name, **fields}, wait, stop=stop, serializer=self.client.serializer)
        try:
            return await self.client.call(call)
        except MufakatError as error:
            # None of the routes in use answers this for a missing key or store, so the node lacks the route itself.
            if error.code != "not_found":
                raise
            message = f"Store {self.name!r} needs nodes of version 0.8.0 or later, and {error.url} is older."
            raise copy_error(error, code="feature_level", message=message) from error

    async def pages(self, fields: Fields, limit: float, stop: Signal | None = None) -> AsyncGenerator[Fields]:
        """Yields the pages of a listing, with up to `limit` entries in all."""
        cursor = "before" if fields.get("reverse") else "after"
        while limit > 0:
            page = await self.call(LIST_KEYS, {**fields, "limit": min(limit, limits.MAX_STORE_READ_KEYS)}, stop=stop)
            yield page
            if "next" not in page:
                return
            fields, limit = {**fields, cursor: page["next"]}, limit - len(page["entries"])

    def dump(self, key: str, value: object) -> bytes:
        serializer = self.client.serializer
        try:
            dumped = serializer.dump(value)
            if serializer is PLAIN and _has_scalar_name(dumped):
                _check_dict_keys(value)
        except MufakatError as error:
            raise self._about(key, error) from error.__cause__
        return dumped

    def to_value(self, key: str, data: Any) -> Any:
        try:
            return self.client.serializer.to_value(data)
        except MufakatError as error:
            raise self._about(key, error) from error.__cause__

    def _about(self, key: str, error: MufakatError) -> MufakatError:
        message = f"Key {key[: limits.MAX_SHOWN_NAME]!r} of store {self.name!r}: {error.message}"
        return copy_error(error, message=message, details={"key": key})


def to_key(key: object) -> str:
    return check_name("The key", text("The key", key), limits.MAX_STORE_KEY_BYTES)


def to_version(name: str, version: object) -> str:
    if isinstance(version, str) and re.fullmatch(f"{ABSENT}|[1-9][0-9]{{0,15}}", version):
        return version
    shown = reprlib.repr(version)
    raise bad_request(f'{name} must be the text of a version, or "none" for a key that does not exist, not {shown}.')


def to_condition(if_version: object) -> str | None:
    return None if if_version is ANY_VERSION else to_version("if_version", if_version)


def to_ttl(ttl: Duration | None, name: str = "ttl") -> float | None:
    return None if ttl is None else seconds(name, ttl, 1, limits.MAX_STORE_TTL_MS)


def increment_fields(key: object, by: int, least: int | None, most: int | None, ttl: Duration | None) -> Fields:
    return {
        "key": to_key(key),
        "by": integer("by", by, -MAX_INTEGER, MAX_INTEGER),
        "min": None if least is None else integer("min", least, -MAX_INTEGER, MAX_INTEGER),
        "max": None if most is None else integer("max", most, -MAX_INTEGER, MAX_INTEGER),
        "ttl": to_ttl(ttl),
    }


def _check_dict_keys(value: object) -> None:
    """`json` writes the key 7 as "7". A later `counts.get(7, 0) + 1` would miss it, and overwrite the count with 1.

    The value must have no cycle.
    """
    pending = [value]
    while pending:
        each = pending.pop()
        if isinstance(each, list | tuple):
            pending.extend(each)
        elif isinstance(each, dict | frozendict):
            pending.extend(each.values())
            for name in each:
                if not isinstance(name, str):
                    raise bad_request(f"A dict has the key {reprlib.repr(name)}, but JSON has only text keys.")
