// The list behind `getWorkers` and `getQueueEvents`, which Redis derives from its connections.
import { randomUUID } from "node:crypto";
import { processName } from "../client/process-name.ts";
import type { RunQuery } from "./listing.ts";
import type { Session } from "./session.ts";

/** A worker stays listed this long after its process has died. A live one renews its entry after half this time. */
const LISTED_MS = 60_000;
/** Between renewals, a worker checks this often that its entry still exists. A restored cluster may have lost it. */
const CHECK_MS = 5_000;
const CHECKS_PER_RENEWAL = LISTED_MS / 2 / CHECK_MS;

/** Keeps one worker or listener in its queue's list. */
export class ClientEntry {
  /** The id also carries the process name and the start time, because BullMQ compares the whole `name`. */
  private readonly id = `${randomUUID()} ${toWord(processName() ?? "unknown")} ${Date.now()}`;
  /** Set if the token is read-only. Such a listener cannot add itself to the list, but otherwise works normally. */
  private isForbidden = false;

  constructor(
    private readonly session: Session,
    private readonly prefix: string,
    private readonly queue: string,
    private readonly name: string,
  ) {}

  /** Renews the entry from now until the session closes. */
  async add(): Promise<void> {
    await this.announce(LISTED_MS);
    void this.stayListed();
  }

  remove(): void {
    void this.announce(0);
  }

  private async stayListed(): Promise<void> {
    const { signal } = this.session;
    for (let checks = 1; !signal.aborted; checks++) {
      await this.session.pauseRoutine(CHECK_MS);
      const isDue = checks % CHECKS_PER_RENEWAL === 0 || (await this.isMissing());
      if (isDue && !signal.aborted) await this.announce(LISTED_MS);
    }
  }

  private async isMissing(): Promise<boolean> {
    const { session, prefix, queue, id } = this;
    if (this.isForbidden || session.signal.aborted) return false;
    const queriedAtMs = performance.now();
    const answer = await session.wait(prefix, { type: "clientEntries", queue, id }, 0, session.signal).catch(() => {});
    // A slow answer means that an outage has delayed the renewal, so the entry may be about to expire.
    return answer?.clients.length === 0 || performance.now() - queriedAtMs > CHECK_MS;
  }

  private async announce(forMs: number): Promise<void> {
    const { session, prefix, queue, id, name } = this;
    this.isForbidden = await session.execute(prefix, { type: "announce", queue, id, name, forMs }).then(
      () => false,
      (error: { readonly code?: unknown }) => error.code === "forbidden",
    );
  }
}

/** @returns the text of Redis's `CLIENT LIST`, with the fields that BullMQ and bull-board read */
export async function readClientList(runQuery: RunQuery, queue: string): Promise<string> {
  const { clients } = await runQuery({ type: "clientEntries", queue, id: undefined });
  const lines = clients.map((client) => {
    const [id, address = "unknown", startedMs] = client.id.split(/\s/);
    const ageSeconds = Math.max(0, Math.floor((Date.now() - Number(startedMs)) / 1000)) || 0;
    return `id=${id} addr=${address} name=${toWord(client.name)} age=${ageSeconds}`;
  });
  return lines.join("\n");
}

function toWord(text: string): string {
  return text.replace(/\s/g, "_");
}
