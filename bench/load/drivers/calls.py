"""The operations of library-calls.ts in Python, with the protocol of serve.ts.

Each operation is written once, as a coroutine. With a blocking client it never suspends, so it needs no event loop.
"""

import asyncio
import base64
import functools
import http.client
import itertools
import json
import sys
import traceback
import uuid
from concurrent.futures import ThreadPoolExecutor
from time import perf_counter
from typing import Any

import redis
import redis.asyncio

import mufakat

HOST = "127.0.0.1"
TTL = 60
PERMITS = 64
RATE = 1_000_000
MAX_LATENCIES = 50_000


def confirm(is_confirmed: bool, reply: object) -> None:
    if not is_confirmed:
        raise RuntimeError(f"The reply does not confirm the operation: {reply!r:.300}")


class Calls:
    """A subclass has a method for each operation, which takes the caller's own lock or key."""

    def __init__(self, setup: dict[str, Any]) -> None:
        self.name, self.data, self.callers = setup["name"], setup["data"], setup["callers"]
        self.ports, self.backlog = tuple(setup["ports"]), setup.get("backlog")
        self.is_async = setup["via"] == "asyncio"

    async def done(self, result: Any) -> Any:
        return await result if self.is_async else result

    def check(self, received: Any) -> None:
        confirm(len(received["items"]) == len(self.data["items"]), received)

    def new_entry(self) -> dict[str, Any]:
        return {**self.data, "id": str(uuid.uuid4())}


@functools.cache
def connect_mufakat(ports: tuple[int, ...], is_async: bool) -> Any:
    return (mufakat.aio if is_async else mufakat).connect([f"http://{HOST}:{port}" for port in ports])


class Mufakat(Calls):
    def __init__(self, setup: dict[str, Any]) -> None:
        super().__init__(setup)
        self.cluster = connect_mufakat(self.ports, self.is_async)
        self.limit = self.cluster.rate_limit(self.name, limit=RATE, window=TTL)
        self.cache = self.cluster.cache()

    async def lock(self, key: str) -> None:
        lock = await self.done(self.cluster.lock(key, ttl=TTL, wait=0))
        confirm(lock.fencing_token > 0, lock)
        await self.done(lock.release())

    async def acquire(self, _: str) -> None:
        permits = await self.done(self.cluster.semaphore(self.name, PERMITS).acquire(ttl=TTL, wait=0))
        confirm(len(permits.slots) == 1, permits)
        await self.done(permits.release())

    async def take(self, key: str) -> None:
        decision = await self.done(self.limit.take(key))
        confirm(decision.allowed and decision.remaining < RATE, decision)

    async def publish(self, _: str) -> None:
        await self.done(self.cluster.queue(self.name).publish(self.data))

    async def work(self, queue: Any) -> None:
        """`run` returns once the cluster has confirmed the last ack."""
        handled = itertools.count(1)

        def handle(delivery: Any) -> None:
            self.check(delivery.data)
            if next(handled) == self.backlog:
                worker.stop()

        async def handle_in_task(delivery: Any) -> None:
            handle(delivery)

        worker = queue.worker(handle_in_task if self.is_async else handle, concurrency=self.callers)
        await self.done(worker.run())

    async def consume(self, _: str) -> None:
        await self.work(self.cluster.queue(self.name))

    async def addJob(self, _: str) -> None:
        await self.done(self.cluster.job_queue(self.name).add("job", self.data, remove_on_complete=True))

    async def runJobs(self, _: str) -> None:
        await self.work(self.cluster.job_queue(self.name))

    async def emit(self, _: str) -> None:
        await self.done(self.cluster.topic(self.name).publish(self.data))

    async def listen(self, _: str) -> None:
        listener = await self.done(self.cluster.topic(self.name).listen(after="start"))
        for _ in range(self.backlog):
            self.check((await anext(listener) if self.is_async else next(listener)).data)
        listener.close()

    async def cacheSet(self, key: str) -> None:
        await self.done(self.cache.set(key, self.data))

    async def cacheGet(self, key: str) -> None:
        self.check(await self.done(self.cache.get(key)))

    async def submit(self, _: str) -> None:
        receipt = await self.done(self.cluster.ledger.submit(self.new_entry()))
        confirm(receipt["sequence"] > 0, receipt)

    async def storeSet(self, key: str) -> None:
        await self.done(self.cluster.store(self.name).set(key, self.data))

    async def storeGet(self, key: str) -> None:
        self.check(await self.done(self.cluster.store(self.name).get(key)))


@functools.cache
def connect_redis(port: int, is_async: bool) -> Any:
    return (redis.asyncio if is_async else redis).Redis(host=HOST, port=port)


class Redis(Calls):
    def __init__(self, setup: dict[str, Any]) -> None:
        super().__init__(setup)
        self.redis = connect_redis(self.ports[0], self.is_async)
        self.scripts = {name: self.redis.register_script(lua) for name, lua in setup.get("scripts", {}).items()}

    async def lock(self, key: str) -> None:
        lock = self.redis.lock(key, timeout=TTL, blocking=False, thread_local=False)
        confirm(await self.done(lock.acquire()), key)
        await self.done(lock.release())

    async def acquire(self, key: str) -> None:
        granted = await self.done(self.scripts["acquire"]([self.name], [key, PERMITS, TTL]))
        confirm(granted == 1 and await self.done(self.redis.zrem(self.name, key)) == 1, granted)

    async def take(self, key: str) -> None:
        count = await self.done(self.scripts["take"]([key], [TTL]))
        confirm(count > 0, count)

    async def publish(self, _: str) -> None:
        await self.done(self.redis.xadd(self.name, {"data": json.dumps(self.data)}))

    def ids_in(self, reply: Any) -> list[bytes]:
        [(_, entries)] = reply
        for _, fields in entries:
            self.check(json.loads(fields[b"data"]))
        return [entry_id for entry_id, _ in entries]

    async def consume(self, _: str) -> None:
        left = self.backlog
        while left > 0:
            ids = self.ids_in(await self.done(self.redis.xreadgroup("workers", "one", {self.name: ">"}, self.callers)))
            acks = [self.redis.xack(self.name, "workers", each) for each in ids]
            if self.is_async:
                await asyncio.gather(*acks)
            left -= len(ids)

    async def listen(self, _: str) -> None:
        ids = self.ids_in(await self.done(self.redis.xread({self.name: "0"})))
        confirm(len(ids) == self.backlog, len(ids))

    async def cacheSet(self, key: str) -> None:
        await self.done(self.redis.set(key, json.dumps(self.data)))

    async def cacheGet(self, key: str) -> None:
        self.check(json.loads(await self.done(self.redis.get(key))))

    addJob = emit = publish
    runJobs = consume
    storeSet, storeGet = cacheSet, cacheGet


class CometBft(Calls):
    """Each caller has its own connection. Under asyncio it waits in a thread, as Python has no other HTTP client."""

    def __init__(self, setup: dict[str, Any]) -> None:
        super().__init__(setup)
        ports = itertools.cycle(self.ports)
        self.connection_of = functools.cache(lambda _: http.client.HTTPConnection(HOST, next(ports)))
        self.threads = ThreadPoolExecutor(self.callers)

    def commit(self, key: str) -> None:
        params = {"tx": base64.b64encode(json.dumps(self.new_entry()).encode()).decode()}
        call = {"jsonrpc": "2.0", "id": 1, "method": "broadcast_tx_commit", "params": params}
        self.connection_of(key).request("POST", "/", json.dumps(call).encode())
        reply = json.load(self.connection_of(key).getresponse())
        confirm(int(reply.get("result", {}).get("height", 0)) > 0, reply)

    async def submit(self, key: str) -> None:
        if self.is_async:
            await asyncio.wrap_future(self.threads.submit(self.commit, key))
        else:
            self.commit(key)


def run_turn(calls: Calls, operation: str, seconds: float, runner: asyncio.Runner) -> dict[str, Any]:
    step = getattr(calls, operation)
    keys = [f"{calls.name}-{caller}" for caller in range(calls.callers if calls.backlog is None else 1)]
    latencies: list[float] = []
    start = perf_counter()

    async def repeat(key: str) -> None:
        before = start
        while before < start + seconds:
            await step(key)
            now = perf_counter()
            latencies.append((now - before) * 1000)
            before = now

    async def in_tasks() -> None:
        await asyncio.gather(*map(repeat, keys))

    def in_thread(key: str) -> None:
        for _ in repeat(key).__await__():
            raise RuntimeError("A blocking call has suspended.")

    if calls.is_async:
        runner.run(in_tasks())
    elif len(keys) == 1:
        in_thread(keys[0])
    else:
        with ThreadPoolExecutor(len(keys)) as threads:
            list(threads.map(in_thread, keys))
    return {"operations": len(latencies), "seconds": perf_counter() - start, "latenciesMs": latencies[:MAX_LATENCIES]}


SYSTEMS = {"mufakat": Mufakat, "redis": Redis, "cometbft": CometBft}

with asyncio.Runner() as event_loop:
    for line in sys.stdin:
        request = json.loads(line)
        try:
            prepared = SYSTEMS[request["name"]](request["setup"])
            length = request.get("seconds")
            answer = length and run_turn(prepared, request["setup"]["operation"], length, event_loop)
        except Exception as error:
            answer = {"error": f"{error!r}\n{traceback.format_exc()}"}
        print(json.dumps(answer), flush=True)
