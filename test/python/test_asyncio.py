import asyncio
import contextlib
import os
import random
import time

import pytest

import mufakat
from mufakat._connection import Connection
from support import DEADLINE, cancel, eventually, holders, stats, until, waiters


def test_a_cancelled_waiter_leaves_the_queue(run, other, name):
    async def main(cluster):
        waiting = asyncio.create_task(cluster.lock(name, wait=None))
        await until(lambda: waiters(other, name))
        await cancel(waiting)
        await until(lambda: not waiters(other, name))

    with other.lock(name):
        run(main)


def test_a_grant_that_a_cancelled_task_has_not_read_is_released(run, relay, other, name):
    async def main(cluster):
        await cluster.request("GET", "/")
        relay.flowing.clear()
        acquiring = asyncio.create_task(cluster.lock(name, ttl=600))
        await until(lambda: holders(other, name))
        await cancel(acquiring)
        relay.flowing.set()
        await until(lambda: not holders(other, name))

    run(main, urls=relay.url, discover=False)


def test_cancellations_at_any_moment_leave_no_lock(run, other, name):
    prng = random.Random(1)

    async def hold(cluster, number):
        async with cluster.lock(f"{name}-{number % 20}", ttl=600):
            await asyncio.sleep(0)

    async def main(cluster):
        for number in range(200):
            task = asyncio.create_task(hold(cluster, number))
            # A second cancellation interrupts the release.
            for _ in range(2):
                await asyncio.sleep(prng.random() * 0.004)
                task.cancel()
            with contextlib.suppress(asyncio.CancelledError):
                await task
        await until(lambda: other.request("GET", "/locks", {"prefix": name})["locks"] == {})

    run(main)


def test_a_loss_calls_back_in_the_event_loop(run, other, name):
    async def work(cluster):
        task = asyncio.current_task()
        async with cluster.lock(name, ttl=2, on_lost=lambda _: task.cancel()) as lock:
            other.request("DELETE", f"/lock/{name}", {"fencing_token": lock.fencing_token})
            await asyncio.sleep(60)

    with pytest.raises(asyncio.CancelledError):
        run(work)


def test_a_cancelled_loader_frees_its_key(run, name, monkeypatch):
    monkeypatch.setattr("mufakat._cache.FILL_LEASE", 300)

    async def main(cluster):
        loading = asyncio.Event()
        first = asyncio.create_task(cluster.cache().get_or_load(name, lambda: loading.set() or asyncio.sleep(600)))
        await loading.wait()
        await cancel(first)
        return await cluster.cache().get_or_load(name, lambda: asyncio.sleep(0, "second"))

    assert run(main) == "second"


def test_a_cancelled_worker_returns_its_messages_without_a_failure(run, other, name):
    async def main(cluster):
        jobs = []
        worker = cluster.queue(name).worker(lambda job: jobs.append(job) or asyncio.sleep(600), concurrency=3)
        running = asyncio.create_task(worker.run())
        await asyncio.gather(*map(cluster.queue(name).publish, range(2)))
        await until(lambda: len(jobs) == 2)
        await cancel(running)
        return stats(other, name)

    counts = run(main)
    assert (counts["ready"], counts["nacked"]) == (2, 0)


@pytest.mark.parametrize("turns", range(1, 5))
def test_a_cancellation_does_not_repeat_a_handler_that_has_returned(run, other, name, turns):
    async def main(cluster):
        def cancel_after(left):
            asyncio.get_running_loop().call_soon(*((cancel_after, left - 1) if left > 1 else (slot_and_worker,)))

        def slot_and_worker():
            for task in asyncio.all_tasks() - {waiting}:
                task.cancel()

        waiting = asyncio.current_task()
        worker = cluster.queue(name).worker(lambda _: cancel_after(turns))
        await asyncio.wait([asyncio.create_task(worker.run())])

    other.queue(name).publish(1)
    run(main)
    assert stats(other, name)["acked"] == 1


@pytest.mark.parametrize("kind", ["queue", "job_queue"])
def test_a_stop_interrupts_an_idle_worker_s_poll(run, name, monkeypatch, kind):
    begin, polls = Connection.begin, []
    monkeypatch.setattr(Connection, "begin", lambda *given: (polls.append(given[3] or b""), begin(*given)))
    monkeypatch.setattr("mufakat._caller.TICK", 600)
    monkeypatch.setattr("mufakat._message_worker.WAIT", 50)
    monkeypatch.setattr("mufakat._job_worker.WAIT", 50)

    async def main(cluster):
        worker = getattr(cluster, kind)(name).worker(print)
        running = asyncio.create_task(worker.run())
        await until(lambda: any(b'"wait"' in body for body in polls))
        worker.stop()
        await asyncio.wait_for(running, 30)

    run(main)


def test_a_client_serves_one_event_loop_after_another(nodes, name):
    cluster = mufakat.aio.connect(**nodes.options())

    async def acquire():
        return await cluster.lock(name, ttl=5, on_lost=print)

    lock = asyncio.run(acquire())
    assert asyncio.run(lock.wait_lost(5)) is False
    assert asyncio.run(lock.release())
    asyncio.run(cluster.close())


def test_a_loop_that_cannot_watch_sockets_works(run, name):
    def refuse(*_):
        raise NotImplementedError

    async def main(cluster):
        loop = asyncio.get_running_loop()
        loop.add_reader = loop.add_writer = refuse
        return await cluster.claim(name, keep=60)

    assert run(main)


def test_a_crowd_of_tasks_shares_few_sockets(run, name):
    async def main(cluster):
        before = len(os.listdir("/dev/fd"))
        reading = asyncio.gather(*(cluster.cache().get(name, "missed") for _ in range(1_000)))
        most = 0
        while not reading.done():
            most = max(most, len(os.listdir("/dev/fd")) - before)
            await asyncio.sleep(0.01)
        await reading
        return most

    assert run(main, timeout=120) < 200


def test_more_waiters_than_turns_do_not_block_the_release(run, name):
    async def hold(cluster):
        async with cluster.lock(name, wait=60) as lock:
            return lock.fencing_token

    async def main(cluster):
        return await asyncio.gather(*(hold(cluster) for _ in range(150)))

    assert len(set(run(main))) == 150


def test_a_cancelled_close_still_releases_all_locks(run, other, name):
    async def main(cluster):
        for number in range(5):
            await cluster.lock(f"{name}-{number}", ttl=600)
        closing = asyncio.create_task(cluster.close())
        await asyncio.sleep(0)
        closing.cancel()
        await until(lambda: other.request("GET", "/locks", {"prefix": name})["locks"] == {})

    run(main)


def test_a_fill_token_that_a_cancelled_task_has_not_read_is_given_back(run, relay, other, name, monkeypatch):
    monkeypatch.setattr("mufakat._cache.FILL_LEASE", 300)

    async def main(cluster):
        await cluster.request("GET", "/")
        relay.flowing.clear()
        loading = asyncio.create_task(cluster.cache().get_or_load(name, pytest.fail))
        await until(lambda: relay.is_holding_back)
        await cancel(loading)
        relay.flowing.set()
        assert await asyncio.to_thread(other.cache().get_or_load, name, lambda: 1, wait=20) == 1

    run(main, urls=relay.url, discover=False)


def test_a_crowd_of_hits_is_no_outage(run, other, name):
    other.cache_namespace(name).set("a", "cached")

    async def main(cluster):
        pages = cluster.cache_namespace(name, fail_open=True)
        await until(lambda: asyncio.run(pages.get("a")))
        return await asyncio.gather(*(pages.get_or_load("a", lambda: "loaded") for _ in range(3_000)))

    # A stall of this machine is a real outage for a few of them.
    assert run(main, timeout=120).count("loaded") < 1_500


def test_a_handler_that_returns_a_coroutine_has_its_work_done(run, other, name):
    async def main(cluster):
        async def work():
            worker.stop()

        async def handle(job):
            return work()

        worker = cluster.queue(name).worker(handle)
        await asyncio.wait_for(worker.run(), 30)

    other.queue(name).publish(1)
    run(main)


def test_a_late_cancellation_of_a_handler_s_task_leaves_the_worker_working(run, other, name):
    async def main(cluster):
        tasks = []
        worker = cluster.queue(name).worker(lambda _: tasks.append(asyncio.current_task()))
        running = asyncio.create_task(worker.run())
        for count in (1, 2):
            await cluster.queue(name).publish(count)
            await until(lambda count=count: stats(other, name)["acked"] == count)
            tasks[-1].cancel()
        await cancel(running)

    run(main)


def test_stuck_requests_do_not_delay_a_cache_that_fails_open(run, relay, name):
    async def main(cluster):
        relay.flowing.clear()
        stuck = [asyncio.create_task(cluster.queue(f"{name}-{n}").publish(n)) for n in range(64)]
        await asyncio.sleep(0)
        assert await cluster.cache(fail_open=True).get(name, "missed") == "missed"
        assert not any(task.done() for task in stuck)

    run(main, urls=relay.url, discover=False, timeout=30)


def test_cancellations_at_any_moment_strand_no_message(run, other, name, caplog):
    prng = random.Random(2)

    async def main(cluster):
        await asyncio.gather(*map(cluster.queue(name).publish, range(500)))
        for _ in range(80):
            running = asyncio.create_task(cluster.queue(name).worker(id, concurrency=4, visibility=600).run())
            for pause in (prng.random() * 0.01, 0):
                await asyncio.sleep(pause)
                running.cancel()
            with contextlib.suppress(asyncio.CancelledError):
                await running
        await until(lambda: stats(other, name)["in_flight"] == 0)

    run(main)
    assert "delivered again" not in caplog.text


def test_a_busy_event_loop_is_no_outage(run, other, name):
    other.cache().set(name, "cached")

    async def main(cluster):
        reading = asyncio.gather(*(cluster.cache(fail_open=True).get(name) for _ in range(5)))
        while not reading.done():
            time.sleep(0.4)
            await asyncio.sleep(0)
        return await reading

    assert run(main) == ["cached"] * 5


def test_a_cancellation_does_not_wait_for_a_release_in_an_outage(run, relay, other, name):
    async def hold(cluster, holding):
        async with cluster.lock(name, ttl=600):
            holding.set()
            await asyncio.sleep(600)

    async def main(cluster):
        task = asyncio.create_task(hold(cluster, holding := asyncio.Event()))
        await holding.wait()
        relay.flowing.clear()
        task.cancel()
        ended, _ = await asyncio.wait([task], timeout=DEADLINE)
        relay.flowing.set()
        assert ended
        await until(lambda: not holders(other, name))

    run(main, urls=relay.url, discover=False, timeout=300)


def test_the_time_limit_cancels_a_handler(run, other, name):
    async def main(cluster):
        async def handle(job):
            with contextlib.suppress(asyncio.CancelledError):
                await asyncio.sleep(600)
            worker.stop()

        worker = cluster.queue(name).worker(handle, handler_timeout=0.1)
        await asyncio.wait_for(worker.run(), DEADLINE)

    other.queue(name).publish(1)
    run(main)
    assert (stats(other, name)["nacked"], stats(other, name)["acked"]) == (1, 0)


def test_the_time_limit_fails_a_handler_that_blocks_the_loop(run, other, name):
    held = []

    async def main(cluster):
        async def handle(job):
            worker.stop()
            eventually(lambda: stats(other, name)["nacked"])
            held.append(job.held)

        worker = cluster.queue(name).worker(handle, handler_timeout=0.5)
        await worker.run()

    other.queue(name).publish(1)
    run(main)
    assert (held, stats(other, name)["nacked"], stats(other, name)["acked"]) == ([False], 1, 0)
