"""Locks and unlocks in one thread. Each line of input names a load and its seconds, and gets the latencies in ms."""

import asyncio
import functools
import json
import sys
from time import perf_counter

import redis

import mufakat

connect = functools.cache(mufakat.connect)
connect_async = functools.cache(mufakat.aio.connect)
connect_redis = functools.cache(redis.Redis.from_url)


def turn(seconds, latencies):
    before = perf_counter()
    end = before + seconds
    while before < end:
        yield
        now = perf_counter()
        latencies.append((now - before) * 1000)
        before = now


def blocking(urls, steps):
    for _ in steps:
        with connect(urls).lock("bench-0", ttl=60, wait=0):
            pass


def awaited(urls, steps):
    async def main():
        for _ in steps:
            async with connect_async(urls).lock("bench-0", ttl=60, wait=0):
                pass

    asyncio.run(main())


def on_redis(url, steps):
    for _ in steps:
        with connect_redis(url).lock("bench-0", timeout=60, blocking=False):
            pass


for line in sys.stdin:
    load, address, seconds = json.loads(line)
    latencies = []
    {"blocking": blocking, "asyncio": awaited, "redis": on_redis}[load](address, turn(seconds, latencies))
    print(json.dumps(latencies), flush=True)
