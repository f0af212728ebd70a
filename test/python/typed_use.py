"""An application's view of the types. mypy checks it, and refuses an `ignore` that is not needed."""

from typing import Any, assert_type

import mufakat


def blocking(cluster: mufakat.Cluster) -> None:
    with cluster.lock("a", ttl=30) as lock:
        assert_type(lock.fencing_token, int)
        assert_type(lock.release(), bool)
    assert_type(cluster.try_lock("a"), mufakat.Lock | None)
    assert_type(cluster.cache_namespace("a").get_or_load(7, lambda: 1, tags=[7]), int)
    assert_type(cluster.queue("a").worker(print), mufakat.Worker)
    assert_type(cluster.once("a", every=1)(len)("b"), int | None)
    jobs = cluster.job_queue("a")
    assert_type(jobs.get(jobs.add("b", {}, attempts=3, backoff={"delay": 1})), mufakat.JobInfo | None)
    assert_type(next(jobs.search(state="failed")), mufakat.JobInfo)
    assert_type(jobs.worker(lambda job: assert_type(job.children_results(), dict[str, Any])), mufakat.Worker)
    jobs.add("b", {}, atempts=3)  # type: ignore[call-arg]
    jobs.add_many([{"name": "b", "delay": "1"}])  # type: ignore[typeddict-item]
    topic = cluster.topic("a")
    assert_type(topic.publish_batch([{"data": 1, "key": "b"}, {"data": 2}]), list[mufakat.Position])
    with topic.listen(after=topic.publish(1), keys=["b"], on_gap=lambda gap: assert_type(gap.after, int)) as listener:
        for event in listener:
            assert_type(event, mufakat.Event)
    assert_type(topic.stats().subscriptions[0].backlog.age, float)
    topic.publish_batch([{"key": "b"}])  # type: ignore[typeddict-item]
    stock: mufakat.Store[int] = cluster.store("a")
    assert_type(stock.get("b"), int | None)
    assert_type(stock.get("b", 0), int)
    assert_type(stock.read_many([7]), list[mufakat.Entry[int] | None])
    assert_type(stock.update("b", lambda left: left - 1 if left else mufakat.UNCHANGED, default=0), int)
    assert_type(stock.listen(lambda changes: assert_type(changes[0].value, int | None)).values["b"], int)
    assert_type(stock.transaction().set("b", 1).publish(topic, "c").add(jobs, "d", {}).commit(), mufakat.Committed)
    assert_type(cluster.store("a").get("b", 0), Any | int)
    stock.transaction().set("b", "1")  # type: ignore[arg-type]
    stock.set("b", 1, if_version=None)  # type: ignore[arg-type]
    cluster.lock("a", ttl="30")  # type: ignore[arg-type]
    cluster.claim("a")  # type: ignore[call-arg]


async def awaited(cluster: mufakat.aio.Cluster) -> None:
    async def load() -> int:
        return 1

    async with cluster.lock("a") as lock:
        assert_type(await lock.release(), bool)
    async for job in cluster.job_queue("a").search(text="b"):
        assert_type(await cluster.job_queue("a").logs(job), list[str])
    async for event in cluster.topic("a").listen():
        assert_type(event, mufakat.Event)
    async with cluster.topic("a").listen(after="start") as listener:
        assert_type(await anext(listener), mufakat.Event)
    assert_type(await cluster.topic("a").listen(), mufakat.aio.Listener)
    stock: mufakat.aio.Store[int] = cluster.store("a")
    assert_type(await stock.get("b", 0), int)
    assert_type(await stock.update("b", lambda left: left + 1, default=0), int)
    async for entry in stock.list():
        assert_type(entry.value, int)
    async with stock.listen() as copy:
        assert_type(copy.values.copy(), dict[str, int])
    assert_type(await cluster.lock("a"), mufakat.aio.Lock)
    assert_type(await cluster.cache_namespace("a").get_or_load("b", load), int)
    assert_type(await cluster.once("a", every=1)(load)(), int | None)
