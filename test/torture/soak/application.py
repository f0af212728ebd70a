"""The soak's Python client, with threads and with asyncio. Its input and reports are those of application.ts."""

import asyncio
import gc
import itertools
import json
import os
import random
import signal
import sys
import threading
import time
import tracemalloc
from pathlib import Path

import mufakat

TARGET = json.loads(os.environ["SOAK_TARGET"])
VALUE = "v" * 4_000
EVERY_S = 4

# A handler would not run if the signal reached another thread while the main one reads its input.
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR2])
tracemalloc.start()
cluster = mufakat.connect(TARGET["urls"], token=TARGET["token"])
aio = mufakat.aio.connect(TARGET["urls"], token=TARGET["token"])
loop = asyncio.new_event_loop()


def locks(name):
    with cluster.lock(name):
        assert cluster.try_lock(name) is None
    assert cluster.rate_limit("python", limit=5, window=10).take(name)


def tags(name):
    pages = cluster.cache_namespace("pages")
    assert pages.get_or_load(name, lambda: VALUE, tags=[name], ttl=60) == VALUE
    pages.invalidate(name)


def queues(name):
    cluster.queue(name).publish(name)
    worker = cluster.queue(name).worker(lambda job: worker.stop())
    worker.run()
    cluster.request("POST", f"/queue/{name}/delete")


def tasks(name):
    async def load():
        return VALUE

    async def task():
        assert await aio.cache_namespace("pages").get_or_load(name, load, ttl=60) == VALUE
        async with aio.lock(name, wait=30):
            pass

    async def both():
        await asyncio.gather(task(), task())

    loop.run_until_complete(both())


def clients(name):
    with mufakat.connect(TARGET["urls"], token=TARGET["token"], name=name) as own, own.lock(name):
        pass


SCENARIOS = [locks, tags, queues, tasks, clients]


def no_work():
    return {"roundsMs": {scenario.__name__: [] for scenario in SCENARIOS}, "errors": []}


work = no_work()


def repeat(scenario):
    for count in itertools.count():
        start = time.monotonic()
        try:
            scenario(f"{TARGET['name']}-{scenario.__name__}-{count}")
            work["roundsMs"][scenario.__name__].append(1000 * (time.monotonic() - start))
        except Exception as error:
            work["errors"].append(f"{scenario.__name__}: {error!r}")
        time.sleep(max(0, start + EVERY_S * (0.5 + random.random()) - time.monotonic()))


def report_on_signal():
    global work
    while signal.sigwait([signal.SIGUSR2]):
        done, work = work, no_work()
        gc.collect()
        live = {"liveBytes": tracemalloc.get_traced_memory()[0], "objects": sys.getallocatedblocks()}
        part = Path(os.environ["SOAK_REPORTS"], f"{os.getpid()}.part")
        part.write_text(json.dumps({**live, **done}))
        part.rename(part.with_suffix(".json"))


threading.Thread(target=report_on_signal, daemon=True).start()
for each in SCENARIOS:
    threading.Thread(target=repeat, args=[each], daemon=True).start()
print("ready", flush=True)
sys.stdin.read()
os._exit(0)
