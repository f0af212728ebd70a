/** A sandboxed processor: BullMQ runs it in child processes, and relays its calls. */
import type { SandboxedJob } from "bullmq";

export default async function price(job: SandboxedJob<{ count: number }>): Promise<number> {
  console.log(`started ${job.id}`);
  await job.updateProgress(100);
  await job.log(`priced in a ${process.send === undefined ? "main" : "child"} process`);
  return 10 * job.data.count;
}
