/** A worker process for the queue and the options in its arguments. A message is a time to work in ms, or "poison". */
import { setTimeout as sleep } from "node:timers/promises";
import { connect, type WorkOptions } from "../../../src/library/client/index.ts";

const [queue = "", options = "{}"] = process.argv.slice(2);
const cluster = connect(process.env["MUFAKAT_URL"]);

async function handle(data: number | "poison"): Promise<void> {
  process.send?.("started");
  // The poison message waits briefly, so that the messages delivered with it start before the process dies.
  await sleep(data === "poison" ? 20 : data);
  if (data === "poison") process.kill(process.pid, "SIGKILL");
  console.log(Date.now());
}

cluster.queue<number | "poison">(queue).work(handle, JSON.parse(options) as WorkOptions);
process.once("SIGTERM", () => void cluster.close());
