// Runs beside a node in its container. It waits until the node is ready, and caches the sample items that `npm start` has.
import { setTimeout } from "node:timers/promises";
import items from "./sample-origin.json" with { type: "json" };

const KEY_EXISTS = 412;

/** Repeats a request for as long as the node or its cluster is still starting. */
async function request(path, options) {
  for (;;) {
    const reply = await fetch(`http://${process.env.MUFAKAT_ADVERTISE}${path}`, options).catch(() => undefined);
    if (reply?.ok || reply?.status === KEY_EXISTS) return;
    if (reply?.status < 500) throw new Error(`${path} answered ${reply.status}: ${await reply.text()}`);
    await setTimeout(250);
  }
}

await request("/readyz");
for (const [key, data] of Object.entries(items))
  await request(`/cache/${key}`, { method: "POST", body: JSON.stringify({ data, if_version: "none" }) });
