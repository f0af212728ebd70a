import { createInterface } from "node:readline";
import { Readable } from "node:stream";
import { NODES } from "./operator.ts";

const INTERVAL_MS = 250;
/** An election can leave the nodes without a leader for fewer samples than this. */
const SAMPLES_OF_AN_OUTAGE = 4;

/** Counts the times when no pod was ready. The client's retries would hide a short loss of the majority. */
export class MajorityWatch {
  samples = 0;
  outages = 0;
  #isStopped = false;
  readonly #addresses = new Map<string, string>();
  // DNS would give the addresses of earlier pods.
  readonly #pods = Bun.spawn([
    "kubectl",
    "get",
    "pods",
    NODES,
    "--watch",
    '-o=jsonpath={.metadata.name} {.status.podIP}{"\\n"}',
  ]);

  constructor() {
    createInterface(Readable.from(this.#pods.stdout))
      .on("line", (line) => {
        const [pod, address] = line.split(" ");
        if (pod && address) this.#addresses.set(pod, address);
      })
      .once("line", () => void this.#sample());
  }

  stop(): void {
    this.#isStopped = true;
    this.#pods.kill();
  }

  async #sample(): Promise<void> {
    for (let failedInARow = 0; !this.#isStopped; this.samples++) {
      const isReady = await Promise.any([...this.#addresses.values()].map(expectReady)).catch(() => false);
      failedInARow = isReady ? 0 : failedInARow + 1;
      if (failedInARow === SAMPLES_OF_AN_OUTAGE) this.outages++;
      await Bun.sleep(INTERVAL_MS);
    }
  }
}

async function expectReady(address: string): Promise<boolean> {
  const options = { tls: { rejectUnauthorized: false }, signal: AbortSignal.timeout(500) };
  const reply = await fetch(`https://${address}:8001/readyz`, options);
  const text = await reply.text();
  if (!reply.ok) throw new Error(text);
  return true;
}
