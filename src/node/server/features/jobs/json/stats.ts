import { jobQueueStatistics } from "../../../../../api/job-queue/stats.ts";
import type { Register } from "../../../plumbing/handlers/handler.ts";
import { figuresOfOverview } from "../figures.ts";
import type { OpenJobQueue } from "./job-queue.ts";

export function statsOperation(register: Register, open: OpenJobQueue): void {
  register(jobQueueStatistics, async ({ queue: key }) => {
    const queue = open(key);
    const stats = await queue.query({ type: "stats", wallMs: queue.clock.wallMs() });
    const { rateMax: max, rateMs } = stats;
    // A worker's stored name is `PREFIX:BASE64:w:NAME`, as in BullMQ. The second word of its id identifies its process.
    const workers = stats.workers.map(({ id, name }) => ({
      name: /:w:(.*)/s.exec(name.slice(queue.prefix.length + 1))?.[1] ?? "",
      client: id.split(" ")[1] ?? "",
    }));
    return {
      ...figuresOfOverview(stats.overview),
      exists: stats.exists,
      bytes: stats.bytes,
      max_bytes: stats.maxBytes,
      concurrency: stats.concurrency,
      rate_limit: max === undefined || rateMs === undefined ? undefined : { max, duration_ms: rateMs },
      rate_limited_ms: stats.limitedMs,
      workers: workers.sort((a, b) => a.name.localeCompare(b.name, "en") || a.client.localeCompare(b.client, "en")),
      worker_count: stats.overview.workers,
    };
  });
}
