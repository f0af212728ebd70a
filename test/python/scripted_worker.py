"""The Python worker of test/integration/jobs/worker-parity.test.ts. It works on the queues in its arguments."""

import collections
import logging
import sys
import threading
import time

import mufakat

logging.disable()
cluster = mufakat.connect()


def work(queue):
    runs = collections.Counter()

    def handle(job):
        step = job.data[runs[job.id]]
        runs[job.id] += 1
        match step["do"]:
            case "throw":
                raise ValueError("broken")
            case "deadLetter":
                raise mufakat.DeadLetterError("hopeless")
            case "retryLater":
                raise mufakat.RetryLaterError("busy", delay=step["ms"] / 1000)
            case "putBack":
                raise mufakat.DelayedError(step["ms"] / 1000)
            case "awaitCancel":
                while True:
                    job.set_progress(0)
                    job.assert_held()
                    time.sleep(0.05)
            case "sum":
                return sum(job.children_results().values())
        return runs.total()

    cluster.job_queue(queue).worker(handle).run()


for name in sys.argv[1:]:
    threading.Thread(target=work, args=[name], daemon=True).start()
sys.stdin.read()
