import type { TortureClient } from "../client.ts";
import { sentinel } from "./names.ts";
import { keepAlive } from "./sessions.ts";

const SESSION_TTL_SECONDS = 30;
const HOUR_SECONDS = 3_600;

/** Locks and permits held for the whole run. They must keep their tokens through every fault. */
export class Sentinels {
  private readonly kept: Promise<void>;
  private ended = false;

  private constructor(
    private readonly client: TortureClient,
    private readonly session: string,
  ) {
    this.kept = this.keep();
  }

  static async take(client: TortureClient): Promise<Sentinels> {
    const opened = await client.settle("sessions.open", { ttl: SESSION_TTL_SECONDS }, { keyed: true });
    const sentinels = new Sentinels(client, String(opened.output?.["session"]));
    await sentinels.ask();
    return sentinels;
  }

  /**
   * Stops the keepalives and re-enters every hold, so that the judge can compare the tokens.
   *
   * @param isRestored leaves that to the final reads, because re-entering a restored hold rightly gives a new token
   */
  async end(isRestored: boolean): Promise<void> {
    this.ended = true;
    await this.kept;
    if (!isRestored) await this.ask();
  }

  /** Stops the keepalives. */
  abandon(): void {
    this.ended = true;
  }

  private async ask(): Promise<void> {
    const owned = { lock_name: "sentinel-owned", owner: "sentinel", ttl: HOUR_SECONDS };
    await this.client.settle("locks.acquire", owned);
    await this.client.settle("locks.acquire", { lock_name: "sentinel-kept", session: this.session });
    const { semaphore, limit } = sentinel;
    const permits = { semaphore, limit, permits: 2, owner: "sentinel", ttl: HOUR_SECONDS };
    await this.client.settle("semaphores.acquire", permits);
    // The initial value must survive.
    const said = this.ended ? {} : { value: "sentinel" };
    await this.client.settle("locks.acquire", { ...owned, lock_name: "sentinel-led", ...said });
  }

  private async keep(): Promise<void> {
    // Short rounds, to notice the end of the run promptly.
    while (!this.ended) await keepAlive(this.client, this.session, 4, 1);
  }
}
