/** Producers and workers that use the JSON routes with plain HTTP, on the queues of BullMQ's Workers. */
import type { addJob } from "../../../src/api/job-queue/jobs.ts";
import type { browseJobs } from "../../../src/api/job-queue/search.ts";
import type { claimJobs } from "../../../src/api/job-queue/work.ts";
import type { OperationOutput } from "../../../src/api/operation.ts";
import type { Prng } from "../../../src/core/kernel/prng.ts";
import { callOnce, type Reply, segment, success } from "../../support/cluster/node-client.ts";
import type { History, JobRecord } from "../history.ts";

/** How a program lets the cluster recognize its retries. */
export type Keying = "Idempotency-Key" | "request_id" | "none";
type Action = NonNullable<JobRecord["action"]>;
type Fields = Readonly<Record<string, unknown>>;

export interface JobData {
  readonly children: readonly string[];
  readonly padding: string;
  /** Names the HTTP request that added the job. Such a job has an automatic id, so only the key prevents a duplicate. */
  readonly add?: string;
}

/** One claim of a job. */
interface Attempt {
  readonly queue: string;
  readonly id: string;
  readonly token: string;
  readonly run: string;
  readonly ended: number;
}

const THINK_MS = 150;
const VISIBILITY_MS = 400;
const WAIT_MS = 1_000;
const REQUEST_MS = 3_000;
const RETRY_DELAY_MS = 50;
/** Far more than any delay that the programs ask for. */
const STRANDED_MS = 10_000;
/** A request is given up long before the cluster forgets its key, which takes ten minutes. */
const RETRYING_US = 30_000_000;
/** `wrong_job_state` refuses a parent that was handed out too early, which another check reports. */
const REFUSALS = new Set(["stale_attempt", "wrong_job_state"]);
const ACTIONS: readonly Action[] = ["complete", "fail", "release", "extend"];

export class HttpJobs {
  /** By `PREFIX:QUEUE:ID`, the last attempt that did not complete the job. All workers share it. */
  private readonly earlier = new Map<string, Attempt>();
  private names = 0;

  constructor(
    private readonly urls: readonly string[],
    private readonly history: History,
    private readonly prng: Prng,
  ) {}

  async produce(queues: readonly string[], keying: Exclude<Keying, "none">, isStopping: () => boolean): Promise<void> {
    const { prng } = this;
    const caller = this.caller(keying);
    while (!isStopping()) {
      const queue = prng.pick(queues);
      const add = `add-${++this.names}`;
      const data: JobData = { children: [], padding: paddingOf(add), add };
      const order = { delay: prng.pick([0, 0, 0, 0.2]), priority: prng.pick([0, 0, 1, 2]) };
      const job = { data, ...order, attempts: 1_000, backoff: { delay: prng.pick([0, 0.05]) } };
      const send = caller.request<OperationOutput<typeof addJob>>(queue, "jobs", job);
      // Kills seldom lose a reply, so some requests are also repeated after their success.
      for (let left = prng.pick([1, 1, 2]); left > 0; left--) {
        const reply = await send();
        if (reply === undefined) break;
        this.record({ event: "added", queue, id: reply.body.id, add });
      }
      await Bun.sleep(prng.next() * THINK_MS);
    }
  }

  async work(queue: string, keying: Keying, isClosing: () => boolean): Promise<void> {
    const caller = this.caller(keying);
    const terms = { wait: WAIT_MS / 1_000, visibility: VISIBILITY_MS / 1_000, max_stalls: 1_000, worker: keying };
    while (!isClosing()) {
      const claim = { ...terms, max: this.prng.pick([1, 1, 3]) };
      const reply = await caller.request<OperationOutput<typeof claimJobs>>(queue, "claim", claim)();
      for (const { id, token, data, attempts_made, stalls } of reply?.body.jobs ?? []) {
        const attempt = { queue, id, token, run: `http-${++this.names}`, ended: attempts_made + stalls };
        await this.run(caller, attempt, data as JobData);
      }
    }
  }

  /**
   * A delay that is set over HTTP starts at the wall time of the node that got the request. After a step of that clock, a job
   * can be due years later. This promotes such jobs, as an operator would, and leaves all other delays to the cluster.
   */
  async promoteStranded(queue: string): Promise<void> {
    const hasStepped = this.history.records.some((record) => record.type === "fault" && record.fault === "clock-step");
    if (!hasStepped) return;
    const base = `${this.prng.pick(this.urls)}/job-queue/${segment(queue)}/jobs`;
    const listed = await callOnce<OperationOutput<typeof browseJobs>>("GET", `${base}?state=delayed&limit=1000`);
    for (const { id, due_at_ms = 0 } of success(listed).jobs) {
      if (due_at_ms > Date.now() + STRANDED_MS) await callOnce("POST", `${base}/${segment(id)}/promote`);
    }
  }

  private async run(caller: Caller, attempt: Attempt, { children }: JobData): Promise<void> {
    const { prng } = this;
    const { queue, id, run, ended } = attempt;
    const from_us = this.history.nowUs();
    await Bun.sleep(prng.next() * 20);
    this.record({ event: "ran", queue, id, run, ended, children, from_us });
    // The job is active now, so nothing but the check of the token can refuse the earlier attempt.
    const earlier = this.earlier.get(`${queue}:${id}`);
    if (earlier !== undefined) await this.settle(caller, earlier, prng.pick(ACTIONS));
    if (prng.chance(0.2)) await this.settle(caller, attempt, "extend");

    const isAbandoned = prng.chance(0.04);
    const action = prng.pick<Action>(["complete", "complete", "complete", "fail", "release"]);
    if (isAbandoned || action !== "complete") this.earlier.set(`${queue}:${id}`, attempt);
    else this.earlier.delete(`${queue}:${id}`);
    // The token then comes back before its lock ends, during the next attempt, or after it.
    if (isAbandoned) await Bun.sleep((0.8 + 2 * prng.next()) * VISIBILITY_MS);
    await this.settle(caller, attempt, action);
    if (prng.chance(0.05)) await this.settle(caller, attempt, prng.pick(ACTIONS));
  }

  private async settle(caller: Caller, { token, ...attempt }: Attempt, action: Action): Promise<void> {
    const { queue, id, run } = attempt;
    const fields = {
      complete: { result: run },
      fail: { reason: "This attempt fails." },
      release: { delay: this.prng.pick([0, 0, 0.05]) },
      extend: { visibility: VISIBILITY_MS / 1_000 },
    }[action];
    const from_us = this.history.nowUs();
    const reply = await caller.request(queue, `jobs/${segment(id)}/${action}`, { token, ...fields })();
    if (reply === undefined) return;
    const isAccepted = reply.status === 200;
    this.record({ event: isAccepted ? "accepted" : "refused", ...attempt, action, from_us });
    if (isAccepted && action === "complete") this.record({ event: "completed", queue, id, run });
  }

  /** A program that starts again after a kill gets a new number, and so new keys. */
  private caller(keying: Keying): Caller {
    return new Caller(this.urls, this.history, this.prng, keying, ++this.names);
  }

  private record(fields: Omit<JobRecord, "type" | "n" | "to_us">): void {
    this.history.add<JobRecord>({ type: "job", ...fields, to_us: this.history.nowUs() });
  }
}

/** Sends the requests of one program, one at a time. Each failure and each repetition moves it to the next node. */
class Caller {
  private sequence = 0;
  private node: number;

  constructor(
    private readonly urls: readonly string[],
    private readonly history: History,
    prng: Prng,
    private readonly keying: Keying,
    private readonly client: number,
  ) {
    this.node = prng.int(urls.length);
  }

  /** @returns a function that sends the request, always with the same key, and gives undefined if the outcome stays unknown */
  request<Body>(queue: string, path: string, fields: Fields): () => Promise<Reply<Body> | undefined> {
    const sequence = ++this.sequence;
    const key = `${this.client}:${sequence}:${sequence}`;
    const body = this.keying === "request_id" ? { ...fields, request_id: key } : fields;
    const headers = this.keying === "Idempotency-Key" ? { "Idempotency-Key": `job-${key}` } : {};
    const untilUs = this.history.nowUs() + RETRYING_US;
    let tries = 0;
    return async () => {
      while (this.history.nowUs() < untilUs) {
        if (tries++ > 0) this.node++;
        const url = `${this.urls[this.node % this.urls.length]}/job-queue/${segment(queue)}/${path}`;
        const reply = await callOnce<Body>("POST", url, { body, headers, timeoutMs: REQUEST_MS }).catch(() => {});
        if (reply !== undefined && isDefinite(url, reply)) return reply;
        await Bun.sleep(RETRY_DELAY_MS);
      }
      return undefined;
    };
  }
}

/** @throws for an error that no fault explains, which fails the run */
function isDefinite(url: string, { status, body }: Reply<unknown>): boolean {
  if (status === 200 || REFUSALS.has(body.error.code)) return true;
  if (status === 429 || status > 500) return false;
  throw new Error(`${url} answered ${status}: ${JSON.stringify(body)}`);
}

/** Enough data that a short run fills pages. */
export function paddingOf(name: string): string {
  return name.repeat(100);
}
