import { createApp } from "../../../routes/app.ts";
import type { ErrorBody } from "../../../src/api/errors.ts";
import type { AccessRole } from "../../../src/core/control/roles.ts";
import { AccessGate } from "../../../src/node/server/plumbing/access/gate.ts";
import type { AdministrativeAct, Denial } from "../../../src/node/server/plumbing/access/observer.ts";
import { adminToken, bearerHeaders, generateToken } from "../../../src/node/server/plumbing/access/secret.ts";
import { TokenStore, type TokenStoreDependencies } from "../../../src/node/server/plumbing/access/token-store.ts";
import { CacheApi } from "../../../src/node/server/features/cache/cache-api.ts";
import { queueStore } from "../../../src/node/server/features/queues/operations/store.ts";
import { SqsKey } from "../../../src/node/server/features/sqs/key.ts";
import { openSqs } from "../../../src/node/server/features/sqs/open.ts";
import { HttpStatistics } from "../../../src/node/server/plumbing/telemetry/http-statistics.ts";
import { LocalControlGroup } from "../engine/local-control-group.ts";
import { localQueues } from "../queues/local-queues.ts";
import type { SocketBudget } from "../../../src/node/server/plumbing/dispatch/socket-budget.ts";
import { MemoryCache } from "../cache/memory-cache.ts";
import { temporaryDirectory } from "../temporary-directory.ts";
import { metricsOver, runOver } from "./run-over.ts";

type Terms = Partial<Parameters<TokenStore["create"]>[0]>;

/** All routes behind an access gate, over real state machines. The test moves the gate's clock and calls its ticks. */
export class GuardedApp implements AsyncDisposable {
  nowMs = 0;
  readonly group = new LocalControlGroup();
  readonly first = generateToken();
  readonly acts: AdministrativeAct[] = [];
  readonly denials: Denial[] = [];
  readonly options: TokenStoreDependencies;
  readonly gate: AccessGate;
  readonly app: ReturnType<typeof createApp>;
  private readonly directory = temporaryDirectory();
  private readonly queues = localQueues();

  constructor(isRequired: boolean = true, sockets?: SocketBudget) {
    const { group, queues } = this;
    const first = adminToken(this.first, Date.UTC(2027, 0));
    const clock = { monotonicMs: () => this.nowMs, wallMs: () => Date.UTC(2027, 0) + this.nowMs };
    const log = { info() {}, warn() {} };
    this.options = { group, machine: group["machine"], clock, first, directory: this.directory.path, log };
    const access = (this.gate = new AccessGate(new TokenStore(this.options), isRequired, clock));
    access.observer = { acted: (act) => void this.acts.push(act), denied: (denial) => this.denials.push(denial) };
    const cache = new CacheApi(new MemoryCache());
    const http = new HttpStatistics();
    const store = queueStore({ nodeId: group.nodeId, queues, wallMs: clock.wallMs });
    const sqs = openSqs({ store, clusterId: "test", gate: access, key: new SqsKey("5e".repeat(32)) });
    this.app = createApp({
      run: runOver({ group, queues, cache, tokens: access.store }, sqs),
      sqs: sqs.credentials,
      access,
      cache,
      status: () => group.status(),
      metrics: metricsOver({ group, cache }, http, access),
      statistics: http,
      sockets,
      // The backup is endless.
      backups: {
        open: async () => {
          const stream = new ReadableStream({ pull: (controller) => controller.enqueue(new Uint8Array(1)) });
          return { stream, isOneMoment: true, unaudited: [] };
        },
      },
      assets: () => new Blob(["asset"]),
      allowedHosts: [],
    });
  }

  static async start(isRequired?: boolean, sockets?: SocketBudget): Promise<GuardedApp> {
    const node = new GuardedApp(isRequired, sockets);
    await node.gate.store.verify();
    node.gate.tick();
    return node;
  }

  async token(role: AccessRole, terms: Terms = {}): Promise<string> {
    return (await this.gate.store.create({ role, label: undefined, allow: [], rate: 0, lifeMs: undefined, ...terms }))
      .text;
  }

  async revoke(token: string): Promise<void> {
    await this.group.submit({ type: "access", change: { kind: "revoke", id: idOf(token) } });
  }

  /** @param line a method and a path */
  async ask(token: string | undefined, line: string, json?: unknown, more: Record<string, string> = {}) {
    const [method = "", path = ""] = line.split(" ");
    const body = json === undefined ? null : JSON.stringify(json);
    const headers = {
      ...bearerHeaders(token),
      ...(body !== null && { "content-length": String(body.length) }),
      ...more,
    };
    const response = await this.app.request(path, { method, headers, body }, { addressOf: () => "127.0.0.7" });
    const isJson = response.headers.get("content-type")?.includes("json") === true;
    const reply = (isJson ? await response.json() : {}) as ErrorBody & Record<string, unknown>;
    return { status: response.status, body: reply, response };
  }

  async status(...request: Parameters<GuardedApp["ask"]>): Promise<number> {
    return (await this.ask(...request)).status;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.queues.close();
    this.directory[Symbol.dispose]();
  }
}

export function idOf(token: string): string {
  return token.split("_")[1]!;
}
