"""Converts the application's values to JSON and back.

*Data* is a value as requests and replies hold it: dicts, lists and scalars.
"""

import json
from collections.abc import Callable
from typing import Any

from ._errors import MufakatError, bad_request, is_from_signal
from ._values import to_json

Dumps = Callable[[Any], str | bytes]
Loads = Callable[[str], Any]

_encode = json.JSONEncoder(ensure_ascii=False).encode


class Serializer:
    """Without the application's `dumps` and `loads`, a value is its own data."""

    def to_data(self, value: Any) -> Any:
        return value

    def to_value(self, data: Any) -> Any:
        return data

    def write(self, data: Any) -> bytes:
        return to_json(data)

    def read(self, body: bytes | str) -> Any:
        return json.loads(body)

    def to_text(self, data: Any) -> str:
        """Unlike `write`, it accepts all that `read` can return, such as the infinity that `1e999` becomes."""
        return _encode(data)

    def dump(self, value: Any) -> bytes:
        return self.write(self.to_data(value))


PLAIN = Serializer()


class CustomSerializer(Serializer):
    """Its data keeps the digits of each fraction, so that a `Decimal` does not pass through a float."""

    def __init__(self, dumps: Dumps | None, loads: Loads | None) -> None:
        self._dumps = dumps or to_json
        self._loads = loads or json.loads

    def to_data(self, value: Any) -> Any:
        try:
            return json.loads(self._dumps(value), parse_float=_Fraction, parse_constant=_refuse_constant)
        except Exception as error:
            if isinstance(error, MufakatError) or is_from_signal(error):
                raise
            raise bad_request(f"`dumps` has not written the value as JSON: {error}.") from error

    def to_value(self, data: Any) -> Any:
        try:
            return self._loads(self.write(data).decode())
        except Exception as error:
            if is_from_signal(error):
                raise
            raise MufakatError("bad_reply", f"`loads` cannot read the value: {error}.") from error

    def write(self, data: Any) -> bytes:
        return to_json(data, _to_text)

    def read(self, body: bytes | str) -> Any:
        return json.loads(body, parse_float=_Fraction)

    def to_text(self, data: Any) -> str:
        return _to_text(data)


class _Fraction(float):
    def __init__(self, digits: str) -> None:
        self.digits = digits


def _to_text(data: Any) -> str:
    if isinstance(data, dict):
        return "{" + ",".join([f"{_encode(name)}:{_to_text(member)}" for name, member in data.items()]) + "}"
    if isinstance(data, list):
        return "[" + ",".join(map(_to_text, data)) + "]"
    if type(data) is int:
        return str(data)
    return data.digits if isinstance(data, _Fraction) else _encode(data)


def _refuse_constant(name: str) -> None:
    raise ValueError(f"JSON has no {name}")
