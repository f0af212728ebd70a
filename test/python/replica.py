"""The application of test_replicas.py. Each of gunicorn's workers schedules a tick, and adds to a fenced counter."""

import contextlib
import os
import socket
import threading
import time

from apscheduler.schedulers.background import BackgroundScheduler

import mufakat

cluster = mufakat.connect()
# The workers inherit the master's connection, and its lock.
cluster.lock("master")


def tell(*words):
    with socket.create_connection(("127.0.0.1", int(os.environ["RESOURCE_PORT"]))) as resource:
        resource.sendall(" ".join(map(str, (os.getpid(), *words))).encode() + b"\n")
        return resource.recv(100).decode()


@cluster.once("tick", every=1)
def tick():
    tell("tick", int(mufakat.current_period().timestamp()))


def count():
    while True:
        with contextlib.suppress(mufakat.MufakatError), cluster.lock("counter", ttl=2) as lock:
            # It does not ask whether it still has the lock, so only the fence protects the counter.
            if (seen := tell("read", lock.fencing_token)) != "stale":
                time.sleep(0.05)
                tell("write", lock.fencing_token, int(seen) + 1)


def post_fork(server, worker):
    scheduler = BackgroundScheduler()
    scheduler.add_job(tick, "cron", second="*", max_instances=10)
    scheduler.start()
    threading.Thread(target=count, daemon=True).start()


def application(environ, start_response):
    start_response("204 No Content", [])
    return []
