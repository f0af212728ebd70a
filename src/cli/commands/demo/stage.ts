import { join } from "node:path";
import { type HttpAnswer, httpRequest } from "../../../node/server/plumbing/outgoing/http-request.ts";
import type { CliContext } from "../../context.ts";
import { pause } from "../../support/pause.ts";
import { requestStop, signalGroup } from "../../../node/io/platform.ts";

/** A guarantee that the demo checked, and what it observed. */
interface Claim {
  readonly claim: string;
  readonly holds: boolean;
  readonly seen: string;
}

export interface StageNode {
  readonly id: string;
  readonly url: string;
  /** The id of the node's first process. Stale once the node has been killed. */
  readonly processId: number;
}

const REQUEST_MS = 15_000;
const POLL_MS = 10;

/** Lets the demo's scenarios send requests, inject faults and record claims. */
export class Stage {
  readonly claims: Claim[] = [];

  constructor(
    readonly nodes: readonly StageNode[],
    readonly dataDirectory: string,
    /** Prints a line of narration. */
    readonly tell: (line: string) => void,
  ) {}

  claim(claim: string, holds: boolean, seen: string): void {
    this.claims.push({ claim, holds, seen });
    this.tell(`${holds ? "✓" : "✗"} ${claim}: ${seen}`);
  }

  /** @param index wraps around the list of nodes */
  at(index: number): StageNode {
    const node = this.nodes[index % this.nodes.length];
    if (node === undefined) throw new Error("a demo needs nodes");
    return node;
  }

  others(node: StageNode): StageNode[] {
    return this.nodes.filter((other) => other !== node);
  }

  /** @throws {Error} if the node does not answer */
  request<Body>(node: StageNode, method: Method, path: string, body?: unknown): Promise<Answer<Body>> {
    const json = body === undefined ? undefined : new TextEncoder().encode(JSON.stringify(body));
    return httpRequest(method, `${node.url}${path}`, { timeoutMs: REQUEST_MS, body: json }) as Promise<Answer<Body>>;
  }

  /**
   * Like {@link request}, but retries after a 503, which means that the request had no effect.
   *
   * @throws {Error} for any other failure
   */
  async succeed<Body>(node: StageNode, method: Method, path: string, body?: unknown): Promise<Body> {
    const endMs = performance.now() + REQUEST_MS;
    let answer = await this.request<Body>(node, method, path, body);
    while (answer.status === 503 && performance.now() < endMs) {
      await pause(POLL_MS);
      answer = await this.request<Body>(node, method, path, body);
    }
    if (answer.status === 200) return answer.body;
    throw new Error(`${method} ${path} at ${node.id} returned ${answer.status}: ${answer.text}`);
  }

  /** Polls until the probe returns neither undefined nor false. @throws {Error} on timeout */
  async until<Value>(
    what: string,
    probe: () => Promise<Value | undefined | false>,
    timeoutMs = 20_000,
  ): Promise<Value> {
    const endMs = performance.now() + timeoutMs;
    while (performance.now() < endMs) {
      const value = await probe().catch(() => undefined);
      if (value !== undefined && value !== false) return value;
      await pause(POLL_MS);
    }
    throw new Error(`timed out after ${timeoutMs / 1000} s waiting for ${what}`);
  }

  /** Kills the node's process. `up` restarts it. */
  kill(node: StageNode): void {
    signalGroup(node.processId, "SIGKILL");
  }

  freeze(node: StageNode): void {
    signalGroup(node.processId, "SIGSTOP");
  }

  wake(node: StageNode): void {
    signalGroup(node.processId, "SIGCONT");
  }
}

type Method = "GET" | "POST" | "PUT" | "DELETE";
type Answer<Body> = HttpAnswer & { readonly body: Body };

const NODES = 4;
const START_MS = 30_000;

interface Ready {
  readonly leader: string;
  readonly term: number;
  readonly nodes: readonly { readonly node_id: string; readonly url: string; readonly process_id: number }[];
}

/** Runs four nodes through `mufakat up`, which also restarts the nodes that the demo kills. */
export class DemoCluster {
  private child: Bun.Subprocess<"pipe", "pipe", "ignore"> | undefined;

  constructor(
    private readonly context: CliContext,
    private readonly directory: string,
  ) {}

  /** @throws {Error} if no leader is elected */
  async start(tell: (line: string) => void): Promise<Stage> {
    tell(`Starting four nodes, with data in ${this.directory}.`);
    const startMs = performance.now();
    const inputs = ["up", "--nodes", String(NODES), "--port", String(freePorts(NODES)), "--data", this.directory];
    this.child = Bun.spawn([...this.context.selfCommand, ...inputs, "--chaos", "--json", "--supervised"], {
      env: withoutSettings(this.context.environment),
      stdio: ["pipe", "pipe", "ignore"],
      // Keep Ctrl-C from reaching the child directly; the demo stops it.
      detached: true,
    });
    const timer = setTimeout(() => this.interrupt(), START_MS);
    const { value } = await this.child.stdout.pipeThrough(new TextDecoderStream()).getReader().read();
    clearTimeout(timer);
    if (value === undefined) throw new Error("the cluster did not start: run `mufakat up --nodes 4` to see why");
    const { leader, term, nodes } = JSON.parse(value) as Ready;
    const known = nodes.map(({ node_id, url, process_id }): StageNode => ({ id: node_id, url, processId: process_id }));
    const stage = new Stage(known, this.directory, tell);
    const tookMs = performance.now() - startMs;
    stage.claim(
      "four processes elect a leader",
      true,
      `${leader} in term ${term}, ${(tookMs / 1000).toFixed(1)} s after the start`,
    );
    return stage;
  }

  /** Runs `mufakat ledger verify` on a file. Returns its output, or undefined if verification fails. */
  async verify(file: string): Promise<string | undefined> {
    const genesis = join(this.directory, "genesis.json");
    const command = [...this.context.selfCommand, "ledger", "verify", file, "--genesis", genesis];
    const child = Bun.spawn(command, {
      env: withoutSettings(this.context.environment),
      stdio: ["ignore", "pipe", "ignore"],
    });
    const said = await new Response(child.stdout).text();
    return (await child.exited) === 0 ? said.trim() : undefined;
  }

  interrupt(): void {
    if (this.child !== undefined) requestStop(this.child);
  }

  async stop(): Promise<void> {
    this.interrupt();
    await this.child?.exited;
  }
}

/** Keeps the user's MUFAKAT_ variables from affecting the demo. */
function withoutSettings(environment: CliContext["environment"]): Record<string, string | undefined> {
  return Object.fromEntries(Object.entries(environment).filter(([name]) => !name.startsWith("MUFAKAT_")));
}

/** @returns the first port of a free range of client ports whose peer ports are also free */
function freePorts(nodes: number): number {
  for (let attempt = 0; attempt < 100; attempt++) {
    const first = 20_000 + Math.floor(Math.random() * 10_000);
    const ports = Array.from({ length: nodes }, (_, index) => [first + index, first + index + 1000]).flat();
    if (ports.every(isFree)) return first;
  }
  throw new Error("no ports are free on this machine");
}

function isFree(port: number): boolean {
  try {
    Bun.listen({ hostname: "127.0.0.1", port, socket: { data() {} } }).stop(true);
    return true;
  } catch {
    return false;
  }
}
