import { createHmac } from "node:crypto";
import { eventually } from "../../../support/eventually.ts";
import type { OutageRecord, PushRecord } from "../../history.ts";
import type { ServiceContext } from "../service.ts";
import type { Data, Profile } from "./profiles.ts";

const KEY = "the secret of the torture test";
export const SECRET = `whsec_${btoa(KEY)}`;
/** A swallowed request is closed this long after the node's time limit. */
const SWALLOWED_MS = 200;
const RESTART_MS = 1_500;

interface Outage extends Pick<OutageRecord, "outage" | "kind" | "from_us"> {
  readonly retryAfterS: number | undefined;
}

/** What the endpoint does with a request. Without a status it never answers. */
interface Plan {
  readonly status: number | undefined;
  readonly afterMs?: number;
  readonly retryAfterS?: number | undefined;
  readonly outage?: number;
}

/**
 * The endpoint of one queue, written from docs/reference/push.md. It does not use `handlePush`, which would refuse all
 * requests of a node whose wall clock a fault has stepped.
 */
export class Endpoint {
  readonly url: URL;
  private server: Bun.Server<undefined> | undefined;
  /** Each records its request as cut by this outage. */
  private readonly open = new Set<(outage: number | undefined) => void>();
  private outage: Outage | undefined;
  private outages = 0;
  private isCold = false;
  private isCalm = false;
  private isClosed = false;

  constructor(
    private readonly profile: Profile,
    private readonly context: ServiceContext,
  ) {
    this.server = this.serve(0);
    this.url = new URL(this.server.url);
  }

  /** Has one outage after another, until {@link calmDown}. */
  async misbehave(): Promise<void> {
    const { profile } = this;
    const { prng } = this.context;
    while (!this.isCalm && profile.outages.length > 0) {
      await this.sleep(1_000 + prng.next() * profile.upMs);
      if (!this.isCalm) await this.goDown(prng.pick(profile.outages), prng.pick(profile.downMs) * (0.5 + prng.next()));
    }
  }

  /** From now on only the poisonous messages cause trouble. */
  calmDown(): void {
    this.isCalm = true;
  }

  close(): void {
    this.isCalm = this.isClosed = true;
    this.cutAll(undefined);
  }

  /** Does nothing during another outage. */
  async goDown(kind: Outage["kind"], forMs: number): Promise<void> {
    if (this.outage !== undefined) return;
    const { history, prng } = this.context;
    const known = { outage: ++this.outages, kind, from_us: history.nowUs() };
    const hasRetryAfter = (kind === "throttling" || kind === "unavailable") && prng.chance(0.6);
    this.outage = { ...known, retryAfterS: hasRetryAfter ? prng.pick(this.profile.retryAfterS) : undefined };
    const isStopped = kind === "refusing" || kind === "crashed";
    if (isStopped) this.cutAll(known.outage);
    await (kind === "crashed" ? Bun.sleep(forMs) : this.sleep(forMs));
    // An outgoing connection may have taken the port for a moment.
    const restart = () => this.isClosed || (this.server = this.serve(Number(this.url.port)));
    if (isStopped) await eventually(restart, { what: "the endpoint's port" });
    this.isCold = isStopped;
    this.outage = undefined;
    history.add<OutageRecord>({ type: "outage", queue: this.profile.queue, ...known, to_us: history.nowUs() });
  }

  private serve(port: number): Bun.Server<undefined> {
    return Bun.serve({ hostname: "127.0.0.1", port, fetch: (request) => this.answer(request) });
  }

  private cutAll(outage: number | undefined): void {
    const { server } = this;
    this.server = undefined;
    for (const cut of this.open) cut(outage);
    // Its promise may wait for the handlers of the requests that it has cut.
    void server?.stop(true);
  }

  private async sleep(ms: number): Promise<void> {
    for (let leftMs = ms; leftMs > 0 && !this.isCalm; leftMs -= 1_000) await Bun.sleep(Math.min(leftMs, 1_000));
  }

  private async answer(request: Request): Promise<Response> {
    const { profile, server } = this;
    const { history } = this.context;
    const from_us = history.nowUs();
    const body = await request.text().catch(() => undefined);
    if (body === undefined || server === undefined || server !== this.server)
      return new Response(null, { status: 502 });
    const data = JSON.parse(body) as Data;
    const seen = {
      queue: profile.queue,
      group: data.group,
      number: data.number,
      id: request.headers.get("webhook-id") ?? "",
      attempt: Number(request.headers.get("mufakat-attempt")),
      failures: Number(request.headers.get("mufakat-failures")),
      concurrency: profile.concurrency,
      timeout_us: profile.timeoutMs * 1_000,
      max_deliveries: profile.maxDeliveries,
      free_misses: profile.freeMisses,
    };
    const end = ({ status, retryAfterS, outage }: Omit<Plan, "outage"> & { outage?: number | undefined }): void => {
      if (!this.open.delete(cut)) return;
      const answer = {
        ...(status !== undefined && { status }),
        ...(retryAfterS !== undefined && { retry_after_us: retryAfterS * 1e6 }),
        ...(outage !== undefined && { outage }),
      };
      history.add<PushRecord>({ type: "push", event: "request", ...seen, ...answer, from_us, to_us: history.nowUs() });
    };
    const cut = (outage: number | undefined): void => end({ status: undefined, outage });
    this.open.add(cut);
    const plan = isSigned(request.headers, body) ? this.planFor(data) : { status: 401 };
    const afterMs = plan.status === undefined ? profile.timeoutMs + SWALLOWED_MS : (plan.afterMs ?? 0);
    if (afterMs > 0) await Bun.sleep(afterMs);
    end(plan);
    const headers = plan.retryAfterS === undefined ? {} : { "Retry-After": String(plan.retryAfterS) };
    return new Response(null, { status: plan.status ?? 504, headers });
  }

  private planFor({ poison }: Data): Plan {
    const { profile, isCold } = this;
    const { prng } = this.context;
    if (this.outage !== undefined) {
      const { kind, outage, retryAfterS } = this.outage;
      const statuses: Partial<Record<Outage["kind"], number>> = {
        "bad-gateway": 502,
        unavailable: 503,
        throttling: 429,
      };
      return { status: statuses[kind], retryAfterS, outage };
    }
    this.isCold = false;
    if (poison === "crashes") void Bun.sleep(prng.next() * 50).then(() => this.crash());
    if (poison !== undefined) return { status: typeof poison === "number" ? poison : undefined };
    if (this.isCalm) return { status: 204 };
    const isLong = prng.chance(isCold ? profile.coldChance : profile.longChance);
    const afterMs = isLong ? prng.pick(profile.longShares) * profile.timeoutMs : prng.next() * 60;
    return { status: prng.chance(profile.errorChance) ? prng.pick([500, 500, 500, 502, 429]) : 204, afterMs };
  }

  private async crash(): Promise<void> {
    if (!this.isClosed) await this.goDown("crashed", this.context.prng.next() * RESTART_MS);
  }
}

function isSigned(headers: Headers, body: string): boolean {
  const signed = `${headers.get("webhook-id")}.${headers.get("webhook-timestamp")}.${body}`;
  return headers.get("webhook-signature") === `v1,${createHmac("sha256", KEY).update(signed).digest("base64")}`;
}
