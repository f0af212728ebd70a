"""Coroutines that refuse to be a condition. An ordinary one is always true, so a forgotten `await` would pass."""

import functools
import inspect
from collections.abc import Callable, Coroutine, Generator
from typing import Any

from ._errors import bad_request


class Pending[T](Coroutine[Any, Any, T]):
    def __init__(self, work: Coroutine[Any, Any, T]) -> None:
        self._work = work

    def __await__(self) -> Generator[Any, None, T]:
        return self._work.__await__()

    def send(self, value: Any) -> Any:
        return self._work.send(value)

    def throw(self, *error: Any) -> Any:
        return self._work.throw(*error)

    def close(self) -> None:
        self._work.close()

    def __bool__(self) -> bool:
        self._work.close()
        raise bad_request("The call has not run, so it is neither true nor false. Put `await` before it.")


def decides[**P, T](method: Callable[P, Coroutine[Any, Any, T]]) -> Callable[P, Coroutine[Any, Any, T]]:
    """Decorates an `async def` whose result says whether the caller may go ahead."""

    @functools.wraps(method)
    def call(*arguments: P.args, **keywords: P.kwargs) -> Pending[T]:
        return Pending(method(*arguments, **keywords))

    inspect.markcoroutinefunction(call)
    return call
