"""Checks the application's arguments, so that a message has its names and units instead of the API's."""

import json
import math
import reprlib
import secrets
from collections.abc import Callable
from datetime import timedelta
from enum import Enum
from typing import Any
from uuid import UUID

from ._errors import bad_request, is_from_signal

Duration = float | timedelta
"""Seconds, or a timedelta."""

Name = str | int | UUID
"""A name, key or tag. An enum's member counts as its value, and another type as its text."""

_encoder = json.JSONEncoder(ensure_ascii=False, allow_nan=False, separators=(",", ":"))


def seconds(name: str, value: object, min_ms: float, max_ms: float) -> float:
    number = value.total_seconds() if isinstance(value, timedelta) else value
    if isinstance(number, int | float) and not isinstance(number, bool) and min_ms / 1000 <= number <= max_ms / 1000:
        return number
    span = f"{min_ms / 1000:g} or more" if max_ms == math.inf else f"{min_ms / 1000:g} to {max_ms // 1000:.0f}"
    raise bad_request(f"{name} must be {span} seconds, as a number or a timedelta, not {reprlib.repr(number)}.")


def wait_seconds(name: str, value: object) -> float:
    """None waits indefinitely."""
    return math.inf if value is None else seconds(name, value, 0, math.inf)


def integer(name: str, value: object, least: int, most: int) -> int:
    if isinstance(value, int) and not isinstance(value, bool) and least <= value <= most:
        return value
    raise bad_request(f"{name} must be an integer from {least} to {most}, not {reprlib.repr(value)}.")


def flag(name: str, value: object) -> bool:
    """Also takes text such as "false", because an environment variable has no other type."""
    word = value.strip().lower() if isinstance(value, str) else value
    if word in (True, "true", "yes", "on", "1"):
        return True
    if word in (False, None, "", "false", "no", "off", "0"):
        return False
    raise bad_request(f"{name} must be True or False, not {reprlib.repr(value)}.")


def text(name: str, value: object) -> str:
    """Accepts the ids that databases return. Any other object's text could differ between processes."""
    if isinstance(value, str):
        try:
            # This also gives the value of an enum's member, where `str` would give its name.
            return value.encode().decode()
        except UnicodeError:
            raise bad_request(f"{name} contains half of a Unicode surrogate pair.") from None
    if isinstance(value, Enum) and isinstance(value, int | UUID):
        return str(int(value) if isinstance(value, int) else value.value)
    if isinstance(value, int | UUID) and not isinstance(value, bool):
        return str(value)
    raise bad_request(f"{name} must be text, not {type(value).__name__}.")


def to_json(value: Any, encode: Callable[[Any], str] = _encoder.encode) -> bytes:
    try:
        # Only half of a surrogate pair has no UTF-8. This gives it the JSON escape that JavaScript writes for it.
        return encode(value).encode(errors="backslashreplace")
    except (TypeError, ValueError, RecursionError) as error:
        if is_from_signal(error):
            raise
        raise bad_request(f"The value cannot be written as JSON: {error}.") from error


def random_id() -> int:
    """Avoids the module `random`, which applications seed. All their replicas would then draw the same ids."""
    return 1 + secrets.randbelow(2**53 - 1)


def jitter() -> float:
    return 0.5 + random_id() / 2**54
