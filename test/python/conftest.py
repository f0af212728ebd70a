import asyncio
import concurrent.futures
import contextlib
import itertools
import textwrap
import threading
import uuid

import pytest

import mufakat
from support import DEADLINE, Awaited, Nodes, Program, Relay


@pytest.fixture(scope="session")
def running_nodes():
    with contextlib.closing(Nodes()) as nodes:
        yield nodes


@pytest.fixture
def stack():
    with contextlib.ExitStack() as stack:
        yield stack


@pytest.fixture
def nodes(running_nodes, stack):
    yield running_nodes
    if running_nodes.is_disturbed:
        running_nodes.ask("heal")


@pytest.fixture(scope="session")
def loop():
    loop = asyncio.new_event_loop()
    thread = threading.Thread(target=loop.run_forever, daemon=True)
    thread.start()
    yield loop
    loop.call_soon_threadsafe(loop.stop)
    thread.join()
    loop.close()


@pytest.fixture(params=["blocking", "asyncio"])
def connect(request, nodes, stack, loop):
    def connect(**changes):
        options = nodes.options(**changes)
        is_blocking = request.param == "blocking"
        client = mufakat.connect(**options) if is_blocking else Awaited(mufakat.aio.connect(**options), loop)
        return stack.enter_context(client)

    return connect


@pytest.fixture
def cluster(connect):
    return connect()


@pytest.fixture
def other(nodes, stack):
    """A second process's client, with the admin's token."""
    return stack.enter_context(mufakat.connect(**nodes.options(token=nodes.admin_token)))


@pytest.fixture
def name():
    return uuid.uuid4().hex


@pytest.fixture
def relay(nodes, stack):
    return stack.enter_context(contextlib.closing(Relay(nodes.urls["node1"])))


@pytest.fixture
def relayed(connect, relay):
    """A client that has one open connection, through the relay."""
    client = connect(urls=relay.url, discover=False)
    client.request("GET", "/")
    return client


@pytest.fixture
def background():
    """Starts a call in a thread, and returns its future."""

    def start(function, *given, **named):
        future = concurrent.futures.Future()

        def call():
            try:
                future.set_result(function(*given, **named))
            except BaseException as error:
                future.set_exception(error)

        threading.Thread(target=call, daemon=True).start()
        return future

    return start


@pytest.fixture
def work(name, background, stack):
    """Runs a worker until the test ends."""

    def start(client, handler, **options):
        worker = client.queue(name).worker(handler, **options)
        running = background(worker.run)
        stack.callback(lambda: worker.stop() or running.exception(DEADLINE))
        return worker, running

    return start


@pytest.fixture
def store(cluster, name):
    return cluster.store(name)


@pytest.fixture
def fill(other, name):
    """Sets keys of the test's store to 0."""

    def fill(keys):
        for batch in itertools.batched(keys, 128, strict=False):
            transaction = other.store(name).transaction()
            for key in batch:
                transaction.set(key, 0)
            transaction.commit()

    return fill


@pytest.fixture
def python(nodes, stack, name):
    """Starts a program that has the usual imports, and the test's name as NAME."""
    return lambda code: stack.enter_context(
        contextlib.closing(Program.python(f"NAME = {name!r}\n{textwrap.dedent(code)}", nodes.variables()))
    )


@pytest.fixture
def run(nodes):
    """Runs a coroutine function with a client, in an event loop of its own."""

    def run(main, **changes):
        async def with_client():
            async with mufakat.aio.connect(**nodes.options(**changes)) as cluster:
                return await main(cluster)

        return asyncio.run(with_client())

    return run
