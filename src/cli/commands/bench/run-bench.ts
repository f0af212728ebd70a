import { Agent } from "node:http";
import { Agent as SecureAgent } from "node:https";
import { messageOf } from "../../../core/kernel/thrown.ts";
import { type Cluster, connect, MufakatError } from "../../../library/client/index.ts";
import { directFetch } from "../../../node/server/plumbing/outgoing/http-request.ts";
import { CliError } from "../../support/cli-error.ts";
import { commandError } from "../../support/cluster/cluster-client.ts";
import { exitCode } from "../../support/exit-code.ts";
import { plain } from "../../support/streams/output.ts";
import { pause } from "../../support/pause.ts";
import { ClosedLoop } from "./closed-loop.ts";
import { figuresOf, figuresText } from "./report.ts";
import type { Load, Workload } from "./workloads.ts";
import type { ClientContext } from "../../support/definition/client-command.ts";

export interface BenchFlags {
  readonly outstanding: number;
  /** How long the benchmark runs, in ms. */
  readonly duration: number;
  readonly transport: "http" | "connection";
  readonly size: number;
  readonly batch?: number;
}

interface Benchmark {
  readonly name: string;
  /** What the benchmark counts, as a plural noun. */
  readonly unit: string;
  readonly start: (cluster: Cluster, load: Load) => Workload;
  /** Printed before the run. */
  readonly warning?: string;
}

const MAX_OUTSTANDING_MIB = 256;
const CONNECT_MS = 2_000;

/** Runs one benchmark, prints its figures and sets the exit code. @throws {CliError} if it cannot start */
export async function runBench(context: ClientContext<BenchFlags>, benchmark: Benchmark): Promise<void> {
  const { flags } = context;
  const load = loadOf(flags);
  const { urls, token, ca } = context.target();
  const isSecure = (url: string): boolean => url.startsWith("https:");
  // Reuse connections, as an application's `fetch` does.
  const pooling = { keepAlive: true, maxFreeSockets: 2 * flags.outstanding };
  const agent = new Agent(pooling);
  const secureAgent = new SecureAgent({ ...pooling, ca });
  const cluster = connect(urls, {
    token,
    ca: urls.some(isSecure) ? ca : undefined,
    transport: flags.transport,
    fetch: (url, init) => directFetch(url, init, { agent: isSecure(url) ? secureAgent : agent }),
  });
  try {
    await cluster.status({ timeoutMs: CONNECT_MS });
    if (benchmark.warning !== undefined && !context.json) context.process.stderr.write(`${benchmark.warning}\n`);
    await measure(context, flags, benchmark, cluster, load);
  } catch (error) {
    throw error instanceof MufakatError ? commandError(error) : error;
  } finally {
    await cluster.close();
    agent.destroy();
    secureAgent.destroy();
  }
}

function loadOf({ outstanding, batch = 1, size }: BenchFlags): Load {
  if (outstanding % batch !== 0) {
    throw new CliError(
      "usage",
      `--outstanding counts messages, so it must be a multiple of --batch ${batch}, not ${outstanding}.`,
    );
  }
  if (outstanding * size > MAX_OUTSTANDING_MIB * 2 ** 20) {
    throw new CliError("usage", `--outstanding times --size must be at most ${MAX_OUTSTANDING_MIB} MiB.`);
  }
  return { name: `mufakat-bench-${crypto.randomUUID().slice(0, 8)}`, lanes: outstanding / batch, batch, size };
}

async function measure(
  context: ClientContext,
  flags: BenchFlags,
  benchmark: Benchmark,
  cluster: Cluster,
  load: Load,
): Promise<void> {
  const workload = benchmark.start(cluster, load);
  const loop = new ClosedLoop(workload, load);
  const stop = new AbortController();
  const unsubscribe = context.signals.subscribe(() => stop.abort());
  const running = loop.run(flags.duration, stop.signal);
  try {
    await Promise.race([running, pause(Number.POSITIVE_INFINITY, stop.signal)]);
    report(context, flags, benchmark, loop, stop.signal.aborted);
  } finally {
    // After unsubscribing, a second signal ends the process even if the cleanup hangs.
    unsubscribe();
    stop.abort();
    // A step that is still under way could undo the cleanup.
    await Promise.allSettled([running]);
    await workload.cleanUp?.().catch((error: unknown) => {
      // If the first step failed, its error already names the cause.
      if (loop.elapsedMs === 0) return;
      throw new CliError(
        "node_failed",
        `names that start with ${load.name} may be left in the cluster: ${messageOf(error)}`,
      );
    });
  }
}

function report(
  context: ClientContext,
  flags: BenchFlags,
  { name, unit }: Benchmark,
  loop: ClosedLoop,
  interrupted: boolean,
): void {
  const { transport, outstanding, size, batch } = flags;
  const figures = figuresOf(loop);
  const settings = [
    `${outstanding} outstanding`,
    ...(size === 0 ? [] : [`${size} bytes`]),
    ...((batch ?? 1) === 1 ? [] : [`batches of ${batch}`]),
    ...(interrupted ? ["interrupted"] : []),
  ];
  context.print(
    { benchmark: name, transport, outstanding, size, batch, interrupted, ...figures },
    plain`${name} over ${transport}: ${settings.join(", ")}\n` + figuresText(figures, unit),
  );
  if (figures.failed > 0) context.process.exitCode = exitCode.failure;
}
