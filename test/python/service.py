"""`service.py STANDING` takes a lock briefly ten times a second, beside a slow holder, and prints its counts.

It is also the standby of STANDING elections. The slow holder has a client of its own, as another process would.
"""

import asyncio
import json
import resource
import sys

import mufakat.aio

CALLS = 150
resource.setrlimit(resource.RLIMIT_NOFILE, (1024, 1024))


async def main(standing):
    counts = {"failedCalls": 0, "mostSlowHoldsWaited": 0}
    slow_holds = 0

    async def export():
        nonlocal slow_holds
        while True:
            async with batch.lock("stock", wait=None):
                slow_holds += 1
                await asyncio.sleep(0.5)

    async def order(number):
        await asyncio.sleep(number / 10)
        before = slow_holds
        try:
            async with service.lock("stock"):
                await asyncio.sleep(0.005)
                waited = slow_holds - before
        except mufakat.LockHeldError:
            counts["failedCalls"] += 1
            waited = slow_holds - before
        counts["mostSlowHoldsWaited"] = max(counts["mostSlowHoldsWaited"], waited)

    async with mufakat.aio.connect() as service, mufakat.aio.connect() as batch:
        tasks = []
        for tenant in range(standing):
            await batch.election(f"tenant-{tenant}").campaign("batch")
            tasks.append(asyncio.create_task(service.election(f"tenant-{tenant}").campaign("service")))
        tasks.append(asyncio.create_task(export()))
        await asyncio.gather(*map(order, range(CALLS)))
        assert not any(task.done() for task in tasks)
        for task in tasks:
            task.cancel()
        await asyncio.wait(tasks)
    print(json.dumps(counts))


asyncio.run(main(int(sys.argv[1])))
