"""The two ways to wait.

The client is written once, as coroutines that wait only through a `Waiter`. With asyncio they suspend their task.
With `BLOCKING` they block their thread and never suspend, so `run` can finish a coroutine without an event loop.
"""

import asyncio
import contextlib
import contextvars
import inspect
import select
import socket
import threading
from collections.abc import Awaitable, Callable, Coroutine, Iterator
from typing import Any

from ._clock import is_faked
from ._errors import bad_request, is_from_signal, log


class Signal:
    """A flag that threads and tasks can wait for. Setting it takes no mutex, so a signal handler may do that."""

    __slots__ = ("_listeners", "is_set")

    def __init__(self) -> None:
        self.is_set = False
        self._listeners: set[Callable[[], object]] = set()

    def set(self) -> None:
        self.is_set = True
        while self._listeners:
            with contextlib.suppress(KeyError):
                self._listeners.pop()()

    @contextlib.contextmanager
    def calling(self, listener: Callable[[], object]) -> Iterator[None]:
        """Calls the listener once if the flag is set before the block ends."""
        try:
            self._listeners.add(listener)
            if self.is_set:
                self.set()
            yield
        finally:
            self._listeners.discard(listener)


class Waiter:
    """Waits by blocking the thread."""

    async def ready(self, sock: socket.socket, is_writing: bool, seconds: float, stop: Signal | None = None) -> bool:
        """Returns True when the socket is ready, and False when the time has passed. `stop` may end the wait sooner."""
        return _poll(sock, is_writing, seconds)

    async def wait(self, signal: Signal, seconds: float) -> bool:
        gate = threading.Lock()
        gate.acquire()
        with signal.calling(gate.release):
            gate.acquire(timeout=max(0, min(seconds, threading.TIMEOUT_MAX)))
        return signal.is_set

    async def pass_turn(self) -> None:
        """Lets the event loop run its other ready tasks. Threads take no turns."""

    async def resolve(self, host: str, port: int) -> list[Any]:
        return socket.getaddrinfo(host, port, type=socket.SOCK_STREAM)

    def check_function(self, name: str, function: object) -> None:
        if not callable(function):
            raise bad_request(f"{name} must be a function, not {type(function).__name__}.")
        if self is BLOCKING and inspect.iscoroutinefunction(function):
            raise bad_request(f"{name} is an `async def`, which needs the client of mufakat.aio.")

    async def invoke(self, function: Callable[..., Any], *arguments: object) -> Any:
        """Calls a function of the application."""
        result = function(*arguments)
        if inspect.iscoroutine(result):
            result.close()
        if inspect.isawaitable(result) or inspect.isgenerator(result) or inspect.isasyncgen(result):
            raise bad_request("The function has not run: it must not be a generator, and async needs mufakat.aio.")
        return result

    async def isolate[T](self, work: Coroutine[Any, Any, T]) -> T:
        """Runs the work so that it cannot cancel its caller later."""
        return await work

    def cancelling_on(self, signal: Signal) -> contextlib.AbstractContextManager[None]:
        """Cancels the calling task if any thread sets the signal during the block. A thread cannot be cancelled."""
        return contextlib.nullcontext()

    def start(self, work: Coroutine[Any, Any, None]) -> Callable[[], object]:
        """Runs the work beside the caller, and returns a function that cancels it if that is possible."""
        threading.Thread(target=contextvars.copy_context().run, args=(run, work), name="mufakat", daemon=True).start()
        return lambda: None

    def bind[T](self, callback: Callable[[T], object]) -> Callable[[T], object]:
        """Returns a function with which any thread starts the application's callback, without waiting for it."""
        context = contextvars.copy_context()
        return lambda value: spawn(lambda: context.run(run, self._call_back(callback, value)))

    async def _call_back[T](self, callback: Callable[[T], object], value: T) -> None:
        try:
            await self.invoke(callback, value)
        except Exception:
            log.exception("A callback has failed.")


class AsyncioWaiter(Waiter):
    """Keeps nothing of an event loop that a later one needs, so a client outlives `asyncio.run`."""

    def __init__(self) -> None:
        # An event loop holds its tasks only weakly.
        self._tasks: set[asyncio.Task[None]] = set()

    async def ready(self, sock: socket.socket, is_writing: bool, seconds: float, stop: Signal | None = None) -> bool:
        loop = asyncio.get_running_loop()
        woken = loop.create_future()
        descriptor = sock.fileno()
        try:
            (loop.add_writer if is_writing else loop.add_reader)(descriptor, _wake, woken, True)
        except NotImplementedError:
            # The default event loop of Windows cannot watch a socket.
            return await loop.run_in_executor(None, _poll, sock, is_writing, seconds)
        try:
            if stop is None:
                return await _until(woken, seconds)
            with stop.calling(lambda: _call_in(loop, _wake, woken)):
                return await _until(woken, seconds)
        finally:
            (loop.remove_writer if is_writing else loop.remove_reader)(descriptor)

    async def wait(self, signal: Signal, seconds: float) -> bool:
        loop = asyncio.get_running_loop()
        woken = loop.create_future()
        thread = threading.get_ident()

        def wake() -> None:
            # A call from outside writes to the loop's wake-up socket. A crowd would fill it, and signals would be lost.
            if threading.get_ident() == thread and asyncio.current_task(loop) is not None:
                _wake(woken)
            else:
                _call_in(loop, _wake, woken)

        with signal.calling(wake):
            await _until(woken, seconds)
        return signal.is_set

    async def pass_turn(self) -> None:
        await asyncio.sleep(0)

    async def resolve(self, host: str, port: int) -> list[Any]:
        try:
            return socket.getaddrinfo(host, port, type=socket.SOCK_STREAM, flags=socket.AI_NUMERICHOST)
        except socket.gaierror:
            return await asyncio.get_running_loop().getaddrinfo(host, port, type=socket.SOCK_STREAM)

    async def invoke(self, function: Callable[..., Any], *arguments: object) -> Any:
        result = function(*arguments)
        if inspect.isawaitable(result):
            result = await result
        # An `async def` may return a coroutine without awaiting it. Its work must still be done.
        while inspect.iscoroutine(result):
            result = await result
        return result if inspect.isawaitable(result) else await super().invoke(lambda: result)

    async def isolate[T](self, work: Coroutine[Any, Any, T]) -> T:
        async def catch_exit() -> tuple[T] | SystemExit:
            # A task that raises it ends the event loop, before its caller can react.
            try:
                return (await work,)
            except SystemExit as error:
                return error

        task = asyncio.ensure_future(catch_exit())
        # A task that is cancelled before its start has not begun the work.
        task.add_done_callback(lambda _: work.close())
        if isinstance(outcome := await task, SystemExit):
            raise outcome
        return outcome[0]

    def cancelling_on(self, signal: Signal) -> contextlib.AbstractContextManager[None]:
        loop, task = asyncio.get_running_loop(), asyncio.current_task()
        assert task is not None
        return signal.calling(lambda: _call_in(loop, task.cancel))

    def start(self, work: Coroutine[Any, Any, None]) -> Callable[[], object]:
        task = asyncio.ensure_future(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task.cancel

    def bind[T](self, callback: Callable[[T], object]) -> Callable[[T], object]:
        loop = asyncio.get_running_loop()
        context = contextvars.copy_context()

        def call(value: T) -> None:
            if loop.is_closed():
                log.warning("on_lost is not called, because its event loop has closed: %s", value)
            _call_in(loop, context.run, lambda: self.start(self._call_back(callback, value)))

        return call


BLOCKING = Waiter()
BACKGROUND = Waiter()
"""The waiter of the client's own threads. Their number is bounded, so their requests wait for no turn."""


class PerLoop[T]:
    """One value for the blocking client's threads, and one for each event loop.

    A task never waits for a task of another loop, because that loop may be blocked or stopped.
    """

    def __init__(self, create: Callable[[], T]) -> None:
        self._create = create
        self._of_threads = create()
        self._local = threading.local()

    def get(self, waiter: Waiter) -> T:
        if not isinstance(waiter, AsyncioWaiter):
            return self._of_threads
        loop = asyncio.get_running_loop()
        if getattr(self._local, "loop", None) is not loop:
            self._local.value, self._local.loop = self._create(), loop
        value: T = self._local.value
        return value


def run[T](work: Awaitable[T]) -> T:
    """Finishes work that waits only through `BLOCKING`."""
    try:
        next(work.__await__())
    except StopIteration as finished:
        result: T = finished.value
        return result
    raise RuntimeError("The blocking client has waited for an event loop.")


def spawn(work: Callable[[], object]) -> bool:
    """Starts a thread that does not keep the interpreter alive. Returns False if Python cannot start one."""
    try:
        threading.Thread(target=work, name="mufakat", daemon=True).start()
    except RuntimeError as error:
        if is_from_signal(error):
            raise
        return False
    return True


def _poll(sock: socket.socket, is_writing: bool, seconds: float) -> bool:
    if hasattr(select, "poll"):
        poll = select.poll()
        poll.register(sock, select.POLLOUT if is_writing else select.POLLIN)
        return bool(poll.poll(seconds * 1000))
    return any(select.select([sock] * (not is_writing), [sock] * is_writing, [sock], seconds))


def _wake(woken: asyncio.Future[bool], is_ready: bool = False) -> None:
    if not woken.done():
        woken.set_result(is_ready)


async def _until(woken: asyncio.Future[bool], seconds: float) -> bool:
    loop, seconds = woken.get_loop(), min(seconds, threading.TIMEOUT_MAX)
    timer: asyncio.TimerHandle | threading.Timer
    if is_faked():
        timer = threading.Timer(seconds, _call_in, (loop, _wake, woken))
        timer.daemon = True
        timer.start()
    else:
        timer = loop.call_later(seconds, _wake, woken)
    try:
        return await woken
    finally:
        timer.cancel()


def _call_in(loop: asyncio.AbstractEventLoop, callback: Callable[..., object], *arguments: object) -> None:
    # The loop may have been closed.
    with contextlib.suppress(RuntimeError):
        loop.call_soon_threadsafe(callback, *arguments)
