import { ApiError } from "../../../../../api/errors.ts";
import { jobTimeSeries, queueTimeSeries, type TimeSeriesReply } from "../../../../../api/time-series.ts";
import type { Subsystem } from "../../../plumbing/subsystem/subsystem.ts";
import type { MonitorContext } from "../open.ts";
import { jobQueues, messageQueues, Sampler } from "./sampler.ts";
import type { Range } from "./series.ts";

type Dependencies = Pick<MonitorContext, "counters" | "openSeriesFiles"> & {
  readonly configuration: { readonly nodeId: string };
};

/** Records 24 hours of each queue's history, if the node runs as a process of its own. */
export function openTimeSeries({ configuration, counters, openSeriesFiles }: Dependencies): Subsystem {
  const messages = counters && new Sampler(messageQueues, openSeriesFiles?.("queues"));
  const jobs = counters && new Sampler(jobQueues, openSeriesFiles?.("jobs"));
  const read = async (sampler: Sampler | undefined, queue: string, range: Range): Promise<TimeSeriesReply> => {
    if (sampler === undefined) throw new ApiError("not_found", { message: "Only a real node has these figures." });
    await sampler.loaded;
    const nowMs = Date.now();
    return { queue, node_id: configuration.nodeId, now_ms: nowMs, ...sampler.series.read(queue, range, nowMs) };
  };
  return {
    handlers(register, run) {
      messages?.start(run);
      jobs?.start(run);
      register(queueTimeSeries, ({ queue, range }) => read(messages, queue, range));
      register(jobTimeSeries, ({ queue, range }) => read(jobs, queue, range));
    },
    finish: async () => void (await Promise.all([messages?.finish(), jobs?.finish()])),
    refuse: async () => void (await Promise.all([messages?.stop(), jobs?.stop()])),
  };
}
