"""`crowd.py KIND NAME` runs crowds of threads, asyncio tasks or greenlets with 256 descriptors, and checks them."""

import sys

KIND, NAME = sys.argv[1:]
if KIND == "gevent":
    from gevent import monkey

    monkey.patch_all()

# ruff: noqa: E402
import asyncio
import inspect
import resource
import time
from concurrent.futures import ThreadPoolExecutor

import mufakat
from mufakat._waiting import run

resource.setrlimit(resource.RLIMIT_NOFILE, (256, 256))
IS_ASYNC = KIND == "asyncio"
cluster = (mufakat.aio if IS_ASYNC else mufakat).connect(timeout=120)


async def done(result):
    return await result if inspect.isawaitable(result) else result


async def until(check):
    while not check():
        await done((asyncio if IS_ASYNC else time).sleep(0.02))


async def renewed(lock):
    """Waits for a renewal that begins after this call. A short lease would instead depend on the machine's speed."""
    hold, called_at = lock._hold, time.monotonic()
    hold.renew_in = lambda: 0 if hold.since[0] <= called_at else hold.ttl
    await until(lambda: hold.since[0] > called_at or not lock.held)
    lock.assert_held()


async def crowd(count, work):
    if IS_ASYNC:
        return await asyncio.gather(*map(work, range(count)))
    with ThreadPoolExecutor(count) as pool:
        return list(pool.map(lambda number: run(work(number)), range(count)))


async def one_key(unrelated, cache, key, count, divisor):
    """Returns the number of loads, and the callers' results."""
    arrived, loads = [], []

    async def load():
        loads.append(1)
        await until(lambda: len(arrived) == count)
        await renewed(unrelated)
        return 7 // divisor

    async def ask(number):
        arrived.append(number)
        try:
            return await done(cache.get_or_load(key, load if IS_ASYNC else lambda: run(load()), wait=None))
        except ZeroDivisionError:
            return "failed"
        except mufakat.MufakatError as error:
            return "failed" if error.code == "load_failed" else error

    results = await crowd(count, ask)
    return len(loads), set(results)


async def one_lock(unrelated, acquire):
    """The first holder waits until all callers have arrived. Returns the fencing tokens."""
    arrived, holders = [], []

    async def hold(number):
        arrived.append(number)
        lock = await done(acquire(wait=None))
        await until(lambda: len(arrived) == 400)
        holders.append(number)
        if holders[0] == number:
            await renewed(unrelated)
        assert await done(lock.release())
        return lock.fencing_token

    return await crowd(400, hold)


async def many_locks(unrelated):
    """The last waiters' locks become free first, while the earlier waiters occupy the sockets."""
    held = [await done(cluster.lock(f"{NAME}-{number}", ttl=600)) for number in range(300)]

    async def hold(number):
        lock = await done(cluster.lock(f"{NAME}-{number}", wait=None))
        assert await done(lock.release())
        if number == 299:
            await renewed(unrelated)
        for other in {300: held[299:], 299: held[:299]}.get(number, []):
            assert await done(other.release())

    await crowd(301, hold)


async def main():
    unrelated = await done(cluster.lock(f"{NAME}-unrelated", ttl=600))
    for cache in (cluster.cache(), cluster.cache_namespace(NAME)):
        assert (outcome := await one_key(unrelated, cache, NAME, 2_000, 1)) == (1, {7}), outcome
        loads, results = await one_key(unrelated, cache, f"{NAME}-fails", 300, 0)
        # A thread that runs late arrives after a failure, and rightly loads again.
        assert loads <= (2 if IS_ASYNC else 10) and results == {"failed"}, (loads, results)
    assert len(set(await one_lock(unrelated, lambda wait: cluster.lock(NAME, wait=wait)))) == 400
    await one_lock(unrelated, cluster.semaphore(f"{NAME}-permits", 3).acquire)
    await many_locks(unrelated)
    keys = await crowd(400, lambda number: done(cluster.cache().get_or_load(f"{NAME}-{number}", lambda: number)))
    assert keys == list(range(400))
    assert await done(unrelated.release())


(asyncio.run if IS_ASYNC else run)(main())
