"""Runs the calls of python.ts with the Python client, each in a thread. Arguments: the kind of client, and the URLs."""

import asyncio
import concurrent.futures
import itertools
import json
import logging
import sys
import threading

import mufakat
import support

kind, urls = sys.argv[1:]
logging.disable()
if kind == "blocking":
    cluster = mufakat.connect(urls, discover=False, timeout=2)
else:
    loop = asyncio.new_event_loop()
    threading.Thread(target=loop.run_forever, daemon=True).start()
    # The call that runs the worker lasts for the whole run.
    support.DEADLINE = 10**7
    cluster = support.Awaited(mufakat.aio.connect(urls, discover=False, timeout=2), loop)

output = threading.Lock()
numbers = itertools.count()
answers = {}
locks = {}


def send(**message):
    with output:
        print(json.dumps(message), flush=True)


def callback(call, *values):
    """Runs the function that came with the call, in the other process. The event loop must go on meanwhile."""

    def ask():
        answers[number := next(numbers)] = answer = concurrent.futures.Future()
        send(call=call, question=number, values=values)
        return answer.result()

    return ask() if kind == "blocking" else asyncio.to_thread(ask)


def lock(call, name, shared, ttl):
    locks[call] = cluster.lock(name, shared=shared, ttl=ttl, wait=2)
    return [call, locks[call].fencing_token]


def get_or_load(call, key, tags, fail_open):
    """The loaded value has a version for each tag, and `*` for the whole namespace."""
    namespace = cluster.cache_namespace("shop", fail_open=fail_open)
    return namespace.get_or_load(key, lambda: callback(call), tags=tags, more_tags=lambda value: value.keys() - {"*"})


CALLS = {
    "lock": lock,
    "held": lambda _, handle: locks[handle].held,
    "release": lambda _, handle: locks.pop(handle).release(),
    "claim": lambda _, name, keep: cluster.claim(name, keep=keep),
    "publish": lambda _, queue, data: cluster.queue(queue).publish(data).id,
    "work": lambda call, queue: (
        cluster.queue(queue).worker(lambda job: callback(call, job.data, job.id), concurrency=2).run()
    ),
    "get": lambda _, key, fail_open: cluster.cache_namespace("shop", fail_open=fail_open).get(key),
    "getOrLoad": get_or_load,
    "invalidate": lambda _, tags: cluster.cache_namespace("shop").invalidate(tags),
    "clear": lambda _: cluster.cache_namespace("shop").clear(),
}


def run(call, name, values):
    try:
        send(call=call, result=CALLS[name](call, *values))
    except mufakat.MufakatError as error:
        send(call=call, error=vars(error))
    except Exception as error:
        send(call=call, error={"code": "internal", "message": repr(error)})


for line in sys.stdin:
    message = json.loads(line)
    if "call" in message:
        threading.Thread(target=run, kwargs=message, daemon=True).start()
    elif "error" in message:
        answers.pop(message["question"]).set_exception(mufakat.MufakatError(**message["error"]))
    else:
        answers.pop(message["question"]).set_result(message.get("result"))
