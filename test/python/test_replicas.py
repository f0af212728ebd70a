"""Four workers of gunicorn tick every second and share a lock, while nodes and workers are killed and paused."""

import contextlib
import itertools
import os
import signal
import socketserver
import sys
import threading
import time
from collections import Counter
from pathlib import Path

from support import Program, eventually, free_port

SECONDS = 120
PAUSE = 3
"""Longer than the TTL of the counter's lock."""


class Resource(socketserver.ThreadingTCPServer):
    """A counter behind a fence. It can pause a holder between its read and its write."""

    daemon_threads = True

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.mutex = threading.Lock()
        self.ticks = Counter()
        self.fence = self.value = self.refusals = 0
        self.writes = []
        self.holders = {}
        self.next_signal = self.victim = None

    def answer(self, pid, action, number, value=None):
        if action == "tick":
            self.ticks[number] += 1
            return "ok"
        self.holders.setdefault(number, set()).add(pid)
        if number < self.fence:
            self.refusals += 1
            return "stale"
        self.fence = number
        if action == "write":
            self.value = value
            self.writes.append(number)
        elif self.next_signal is not None:
            os.kill(pid, self.next_signal)
            self.next_signal, self.victim = None, pid
        return str(self.value)


class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        with contextlib.suppress(OSError):
            if words := self.rfile.readline().decode().split():
                with self.server.mutex:
                    reply = self.server.answer(*(int(word) if word.isdigit() else word for word in words))
                self.wfile.write(reply.encode())


def strike(kind, target, nodes, resource):
    if target == "holder":
        resource.victim, resource.next_signal = None, signal.SIGKILL if kind == "kill" else signal.SIGSTOP
        pid = eventually(lambda: resource.victim, "a holder")
        time.sleep(PAUSE)
        if kind == "pause":
            os.kill(pid, signal.SIGCONT)
    else:
        leader = nodes.ask("leader")
        nodes.ask(kind, leader if target == "leader" else next(node for node in nodes.urls if node != leader))
        time.sleep(PAUSE)
        nodes.ask("heal")


def test_no_tick_runs_twice_and_the_fence_holds(nodes, stack):
    resource = stack.enter_context(Resource())
    threading.Thread(target=resource.serve_forever, daemon=True).start()
    stack.callback(resource.shutdown)
    flags = f"--config python:replica --preload --workers 4 --no-control-socket --bind 127.0.0.1:{free_port()}"
    variables = {**nodes.variables(), "RESOURCE_PORT": str(resource.server_address[1])}
    command = [sys.executable, "-m", "gunicorn", "replica", *flags.split()]
    server = stack.enter_context(contextlib.closing(Program(command, variables, Path(__file__).parent)))
    eventually(lambda: resource.ticks and resource.writes, lambda: f"a tick\n{server.output}")

    first = int(time.time())
    plan = itertools.cycle(itertools.product(["pause", "kill"], ["holder", "leader", "follower"]))
    strikes = Counter()
    while time.time() < first + SECONDS:
        strikes[fault := next(plan)] += 1
        strike(*fault, nodes, resource)
        time.sleep(1)
    seconds = range(first, int(time.time()))
    eventually(lambda: max(resource.ticks) > seconds[-1] + 2)

    with resource.mutex:
        ran = sum(second in resource.ticks for second in seconds)
        print(f"\n{ran} of {len(seconds)} ticks, {resource.value} writes, {resource.refusals} refused; {dict(strikes)}")
        assert set(resource.ticks.values()) == {1}
        assert ran >= 0.9 * len(seconds)
        assert {len(pids) for pids in resource.holders.values()} == {1}
        assert resource.value == len(resource.writes) == len(set(resource.writes))
        assert resource.refusals > 0
