import { PassingStartError, StartError } from "../../../core/kernel/start-error.ts";
import { messageOf } from "../../../core/kernel/thrown.ts";
import { exitCode } from "../../support/exit-code.ts";
import type { UpConsole } from "./console.ts";
import type { ClusterPlan, NodePlan } from "./plan.ts";
import { requestStop } from "../../../node/io/platform.ts";

/** A node is killed if it takes longer than this to stop. Exceeds the node's own shutdown deadline. */
const STOP_DEADLINE_MS = 12_000;

/** The child processes of one `up`. */
export class Cluster {
  private readonly nodes: readonly SupervisedNode[];
  private readonly refusal = Promise.withResolvers<StartError>();
  private started = false;

  constructor(
    plan: ClusterPlan,
    command: readonly string[],
    environment: Record<string, string | undefined>,
    private readonly output: UpConsole,
  ) {
    // An existing cluster keeps running if one node cannot start, for example because it was removed or lost its data.
    this.started = !plan.isNew;
    this.nodes = plan.nodes.map(
      (node) => new SupervisedNode(node, command, environment, output, (...refusal) => this.onRefused(...refusal)),
    );
  }

  /**
   * Resolves when the cluster cannot run: any node of a new cluster, or every node of an existing one, failed to start.
   */
  get refused(): Promise<StartError> {
    return this.refusal.promise;
  }

  start(): void {
    for (const node of this.nodes) node.start();
  }

  /** After this call, a node that fails to start no longer stops the others. */
  hasStarted(): void {
    this.started = true;
  }

  /** Returns undefined while the node is down. */
  processIdOf(id: string): number | undefined {
    return this.nodes.find(({ plan }) => plan.id === id)?.processId;
  }

  async stop(): Promise<void> {
    for (const node of this.nodes) node.stop();
    const timer = setTimeout(() => {
      this.output.own(`killing nodes that did not stop within ${STOP_DEADLINE_MS} ms`);
      this.kill();
    }, STOP_DEADLINE_MS);
    await Promise.all(this.nodes.map((node) => node.ended()));
    clearTimeout(timer);
  }

  kill(): void {
    for (const node of this.nodes) node.kill();
  }

  reload(): void {
    for (const node of this.nodes) node.reload();
  }

  private onRefused({ plan: { id } }: SupervisedNode, sentence: string, isTemporary: boolean): boolean {
    if (!this.started || this.nodes.every(({ isRefused }) => isRefused)) {
      const text = `${id} cannot start: ${sentence}`;
      this.refusal.resolve(isTemporary ? new PassingStartError(text) : new StartError(text));
      return false;
    }
    if (!isTemporary) this.output.own(`${id} cannot start and stays down until "up" runs again: ${sentence}`);
    return isTemporary;
  }
}

/** A node that cannot start exits within this time, so a node that has run for longer has started. */
const REFUSAL_MS = 5_000;

const LAST_LINES_MS = 1_000;

type Child = Bun.Subprocess<"pipe", "pipe", "pipe">;

/** One node of `up`: a child process that is restarted when it exits. */
class SupervisedNode {
  private child: Child | undefined;
  private over: Promise<void> | undefined;
  private restart: ReturnType<typeof setTimeout> | undefined;
  private stopping = false;
  private wasRefused = false;
  private startedMs = 0;
  private lastError = "";
  private readonly backOff = new BackOff();

  /**
   * @param command the program, without the node's arguments
   * @param onRefused called with the error when the node cannot start; `isTemporary` marks a temporary error. Returns
   * whether to restart the node.
   */
  constructor(
    readonly plan: NodePlan,
    private readonly command: readonly string[],
    private readonly environment: Record<string, string | undefined>,
    private readonly output: UpConsole,
    private readonly onRefused: (node: SupervisedNode, sentence: string, isTemporary: boolean) => boolean,
  ) {}

  get processId(): number | undefined {
    return this.child?.pid;
  }

  /** The node failed to start and has not stayed up since. */
  get isRefused(): boolean {
    return this.wasRefused && (this.child === undefined || performance.now() - this.startedMs < REFUSAL_MS);
  }

  start(): void {
    const startedMs = performance.now();
    this.startedMs = startedMs;
    this.lastError = "";
    const child = Bun.spawn([...this.command, ...this.plan.inputs], {
      // The child stops when this pipe closes, which happens however this process dies.
      stdin: "pipe",
      stdout: "pipe",
      stderr: "pipe",
      env: this.environment,
      // Keep Ctrl-C from reaching the child directly, so that `up` controls the shutdown.
      detached: true,
    });
    this.child = child;
    const pumps = [
      pump(child.stdout, (line) => this.output.nodeLine(this.plan.id, line)),
      pump(child.stderr, (line) => this.onErrorLine(line)),
    ];
    this.over = child.exited.then(async () => {
      // Wait for the child's last lines, which explain the exit. Bound the wait, because another process may hold the
      // pipes open.
      await Promise.race([Promise.all(pumps), Bun.sleep(LAST_LINES_MS)]);
      this.onExit(child, performance.now() - startedMs);
    });
  }

  /** Asks the child to stop, and disables restarts. */
  stop(): void {
    this.stopping = true;
    clearTimeout(this.restart);
    if (this.child !== undefined) requestStop(this.child);
  }

  reload(): void {
    this.child?.kill("SIGHUP");
  }

  /** Kills the child, even if SIGSTOP has paused it. */
  kill(): void {
    this.stopping = true;
    clearTimeout(this.restart);
    this.child?.kill("SIGKILL");
  }

  /** Resolves once the child has exited and its output is printed. Call after {@link stop} or {@link kill}. */
  async ended(): Promise<void> {
    await this.over;
  }

  private onErrorLine(line: string): void {
    if (line.trim() !== "") this.lastError = line.replace(/^mufakat: /, "");
    this.output.nodeLine(this.plan.id, line);
  }

  private onExit(child: Child, ranMs: number): void {
    if (this.child === child) this.child = undefined;
    if (this.stopping) return;
    const isTemporary = child.exitCode === exitCode.notNow;
    this.wasRefused = isTemporary || child.exitCode === exitCode.configuration;
    if (this.wasRefused && !this.onRefused(this, this.lastError, isTemporary)) return;
    const { exitCode: code, signalCode } = child;
    this.startAgain(signalCode === null ? `exited with code ${code}` : `was killed by ${signalCode}`, ranMs);
  }

  private startAgain(why: string, ranMs: number): void {
    const delayMs = this.backOff.delayMs(ranMs);
    this.output.own(`${this.plan.id} ${why}; restarting in ${delayMs} ms`);
    this.restart = setTimeout(() => {
      try {
        this.start();
      } catch (error) {
        // Spawning can fail while the executable is being replaced, or at the process limit.
        this.startAgain(`could not be started (${messageOf(error)})`, 0);
      }
    }, delayMs);
  }
}

async function pump(stream: ReadableStream<Uint8Array>, onLine: (line: string) => void): Promise<void> {
  const lines = new LineSplitter(onLine);
  for await (const chunk of stream) lines.push(chunk);
  lines.finish();
}

const MIN_BACKOFF_MS = 250;
const MAX_BACKOFF_MS = 10_000;
/** The backoff resets after a child has run this long. */
const HEALTHY_MS = 30_000;

/** Capped exponential backoff for restarting a child. */
class BackOff {
  private nextMs = MIN_BACKOFF_MS;

  /** @param ranMs how long the child lived */
  delayMs(ranMs: number): number {
    if (ranMs >= HEALTHY_MS) this.nextMs = MIN_BACKOFF_MS;
    const delay = this.nextMs;
    this.nextMs = Math.min(this.nextMs * 2, MAX_BACKOFF_MS);
    return delay;
  }
}

/** Longer lines are split, so that a child that never writes a newline cannot exhaust memory. */
const MAX_LINE_CHARACTERS = 64 * 1024;

/** Splits a chunked stream into lines. */
class LineSplitter {
  private rest = "";
  private readonly decoder = new TextDecoder();

  constructor(private readonly onLine: (line: string) => void) {}

  push(chunk: Uint8Array): void {
    this.rest += this.decoder.decode(chunk, { stream: true });
    const lines = this.rest.split("\n");
    this.rest = lines.pop() ?? "";
    for (const line of lines) this.onLine(line);
    while (this.rest.length > MAX_LINE_CHARACTERS) {
      this.onLine(this.rest.slice(0, MAX_LINE_CHARACTERS));
      this.rest = this.rest.slice(MAX_LINE_CHARACTERS);
    }
  }

  /** Emits a final unterminated line. */
  finish(): void {
    if (this.rest !== "") this.onLine(this.rest);
    this.rest = "";
  }
}
