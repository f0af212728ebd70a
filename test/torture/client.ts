import { errorCodes, type ErrorMeaning } from "../../src/api/errors.ts";
import { Prng } from "../../src/core/kernel/prng.ts";
import type { NodeChoice } from "../support/cluster/node-choice.ts";
import { callOnce, query, segment } from "../support/cluster/node-client.ts";
import type { Fields, History, NativeOperationName, OperationName, OperationRecord } from "./history.ts";
import { isDecided } from "./requests.ts";

export interface TargetNode {
  readonly id: string;
  readonly url: string;
}

/** The state shared by all clients of a run. */
export interface ClientContext {
  readonly history: History;
  readonly nodes: NodeChoice<TargetNode>;
  /** Clients start no new round. */
  stopping: boolean;
}

export interface SendOptions {
  readonly key?: string | undefined;
  readonly node?: TargetNode | undefined;
  /** Disconnects after this time, to simulate a lost connection. */
  readonly abortAfterMs?: number | undefined;
}

export type OtherReply = Pick<OperationRecord, "outcome" | "code" | "output">;

/** Where the fields outside the path go. With `data`, that field is the body and the rest go in the query. */
type Place = "query" | "body" | "data";

/** The HTTP route of each operation. */
const routes: Readonly<Record<NativeOperationName, readonly [method: string, pattern: string, rest?: Place]>> = {
  "locks.acquire": ["POST", "/lock/:lock_name"],
  "locks.acquireAll": ["POST", "/locks", "body"],
  "locks.release": ["DELETE", "/lock/:lock_name"],
  "locks.inspect": ["GET", "/lock/:lock_name"],
  "locks.list": ["GET", "/locks"],
  "sessions.open": ["POST", "/session"],
  "sessions.renew": ["PUT", "/session/:session"],
  "sessions.close": ["DELETE", "/session/:session"],
  "sessions.list": ["GET", "/sessions"],
  "fences.check": ["POST", "/fence/:resource"],
  "semaphores.acquire": ["POST", "/semaphore/:semaphore"],
  "semaphores.release": ["DELETE", "/semaphore/:semaphore"],
  "semaphores.inspect": ["GET", "/semaphore/:semaphore"],
  "queues.publish": ["POST", "/queue/:queue", "data"],
  "queues.publishBatch": ["POST", "/queue/:queue/batch", "body"],
  "queues.receive": ["GET", "/queue/:queue"],
  "queues.receiveBatch": ["POST", "/queue/:queue/receive", "body"],
  "queues.ack": ["POST", "/queue/ack", "body"],
  "queues.nack": ["POST", "/queue/nack", "body"],
  "queues.extend": ["POST", "/queue/extend", "body"],
  "queues.configure": ["PUT", "/queue/:queue/settings", "body"],
  "queues.redrive": ["POST", "/queue/:queue/redrive", "body"],
  "queues.drop": ["DELETE", "/queue/:queue/messages/:id"],
  "queues.redriveMessage": ["POST", "/queue/:queue/messages/:id/redrive"],
  "queues.stats": ["GET", "/queue/:queue/stats"],
  "queues.dead": ["GET", "/queue/:queue/dead"],
  "cache.read": ["GET", "/cache/:key"],
  "cache.write": ["POST", "/cache/:key", "body"],
  "cache.delete": ["DELETE", "/cache/:key"],
  "cache.invalidate": ["POST", "/cache/invalidate/:key"],
};

/** Added to the requested wait. Shorter than the node's own timeout, so that clients sometimes disconnect. */
const TIMEOUT_MS = 6_500;
const SETTLE_MS = 60_000;
const BACK_OFF_MS = 20;
const RETRY_MS = 100;

/** Sends requests to random nodes and records each with its outcome. */
export class TortureClient {
  private given = 0;

  constructor(
    readonly name: string,
    readonly prng: Prng,
    private readonly context: ClientContext,
  ) {}

  get stopping(): boolean {
    return this.context.stopping;
  }

  nowUs(): number {
    return this.context.history.nowUs();
  }

  /** A name that no client has used before. */
  fresh(): string {
    return `${this.name}-${++this.given}`;
  }

  /** A concurrent helper client with its own names and random stream. */
  another(number: number): TortureClient {
    return new TortureClient(`${this.fresh()}.${number}`, new Prng(this.prng.uint32()), this.context);
  }

  /** Waits for a time drawn from 0 to `maxMs`. */
  async think(maxMs: number): Promise<void> {
    await Bun.sleep(this.prng.next() * maxMs);
  }

  /** Sends one request to one node, without retries. */
  async send(operation: NativeOperationName, input: Fields, options: SendOptions = {}): Promise<OperationRecord> {
    const { history, nodes } = this.context;
    const { key } = options;
    const node = options.node ?? nodes.pick(this.prng);
    const asked = { type: "operation" as const, client: this.name, node: node.id, operation, input };
    const headers: Record<string, string> = key === undefined ? {} : { "Idempotency-Key": key };
    const timeoutMs = options.abortAfterMs ?? TIMEOUT_MS + Number(input["timeout"] ?? input["wait"] ?? 0) * 1_000;
    const from_us = history.nowUs();
    const known = { ...asked, ...(key === undefined ? {} : { key }), from_us };
    try {
      const [method, path, fields] = address(operation, input);
      const url = `${node.url}${path}`;
      const { status, body } = await callOnce<Fields>(method, url, { headers, timeoutMs, body: fields });
      const to_us = history.nowUs();
      if (status === 200) return history.add<OperationRecord>({ ...known, to_us, outcome: "ok", status, output: body });
      const { code } = body.error;
      const outcome = outcomeOf(code);
      if (body.error.details?.["reason"] === "stopping" || code === "not_ready") nodes.turnAway(node);
      return history.add<OperationRecord>({ ...known, to_us, outcome, status, code, output: { ...body } });
    } catch (error) {
      return history.add<OperationRecord>({ ...known, to_us: history.nowUs(), ...this.unanswered(node, error) });
    }
  }

  /** Like {@link send}, for a request of another protocol. `request` throws if it gets no reply. */
  async sendOther(
    operation: OperationName,
    input: Fields,
    request: (url: string, signal: AbortSignal) => Promise<OtherReply>,
  ): Promise<OperationRecord> {
    const { history, nodes } = this.context;
    const node = nodes.pick(this.prng);
    const from_us = history.nowUs();
    const asked = { type: "operation" as const, client: this.name, node: node.id, operation, input, from_us };
    const reply = await request(node.url, AbortSignal.timeout(TIMEOUT_MS)).catch((error: unknown) =>
      this.unanswered(node, error),
    );
    return history.add<OperationRecord>({ ...asked, to_us: history.nowUs(), ...reply });
  }

  /** Only a refused connection is definite. After any other error the node may have received the request. */
  private unanswered(node: TargetNode, error: unknown): OtherReply {
    const code = connectionCode(error);
    if (code !== "ECONNREFUSED") return { outcome: "unknown", code };
    this.context.nodes.turnAway(node);
    return { outcome: "error", code };
  }

  /**
   * Retries on random nodes, for up to a minute, until the state machine has decided. After an unknown outcome it
   * repeats the same request, with the same key if any. After a definite failure it makes a new request.
   *
   * @param input may vary with the request's number, so that a refused principal is never reused and any hold of it
   * shows up as a violation
   * @param options `key` continues a request that may already have taken effect
   */
  async settle(
    operation: NativeOperationName,
    input: Fields | ((request: number) => Fields),
    options: { readonly keyed?: boolean; readonly first?: SendOptions; readonly key?: string } = {},
  ): Promise<OperationRecord> {
    const deadlineUs = this.nowUs() + SETTLE_MS * 1_000;
    let request = 0;
    let fields: Fields = {};
    let { key } = options;
    let unsure = key !== undefined;
    if (unsure) fields = typeof input === "function" ? input(request++) : input;
    for (let attempt = 0; ; attempt++) {
      if (!unsure) {
        fields = typeof input === "function" ? input(request++) : input;
        key = options.keyed === true ? this.fresh() : undefined;
      }
      const record = await this.send(operation, fields, { ...(attempt === 0 ? options.first : {}), key });
      if (isDecided(record) || record.code === "bad_request" || record.to_us > deadlineUs) return record;
      unsure ||= record.outcome === "unknown";
      await this.think(BACK_OFF_MS * Math.min(attempt + 1, 10));
    }
  }

  /** Retries on one node until the request succeeds. @throws if the signal aborts first */
  async insist(
    operation: NativeOperationName,
    input: Fields,
    node: TargetNode,
    signal: AbortSignal,
  ): Promise<OperationRecord> {
    for (;;) {
      const record = await this.send(operation, input, { node });
      if (record.outcome === "ok") return record;
      if (signal.aborted) throw new Error(`${operation} ${JSON.stringify(input)}: ${record.code}`);
      await this.think(RETRY_MS);
    }
  }
}

export function outcomeOf(errorCode: string): "error" | "unknown" {
  const meanings: Readonly<Record<string, ErrorMeaning>> = errorCodes;
  return meanings[errorCode]?.outcome === "definite" ? "error" : "unknown";
}

function address(operation: NativeOperationName, input: Fields): [method: string, path: string, body: unknown] {
  const [method, pattern, place = "query"] = routes[operation];
  const rest = { ...input };
  const path = pattern.replaceAll(/:(\w+)/g, (_, field: string) => {
    const value = String(rest[field]);
    delete rest[field];
    return segment(value);
  });
  if (place === "body") return [method, path, rest];
  const { data, ...options } = rest;
  return [method, `${path}${query(options)}`, data];
}

/** ECONNREFUSED, ECONNRESET and so on, or TimeoutError if the client disconnected. */
function connectionCode(error: unknown): string {
  if (!(error instanceof Error)) return "unknown";
  const code: unknown = "code" in error ? error.code : undefined;
  return typeof code === "string" ? code : error.name;
}
