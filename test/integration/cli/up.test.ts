/** Tests how the `up` process supervises its children, using fake nodes (test/support/programs/fake-main.ts). */
import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { eventually } from "../../support/eventually.ts";
import { freePorts } from "../../support/free-ports.ts";
import { cleanEnvironment } from "../../support/cluster/process-cluster.ts";
import { projectRoot } from "../../support/source-files.ts";

const DEADLINE_MS = 20_000;

class Up {
  /** Collects both stdout and stderr. */
  output = "";
  stdout = "";
  private readonly child: Bun.Subprocess<"ignore", "pipe", "pipe">;

  constructor(
    readonly port: number,
    cwd: string,
    environment: Record<string, string> = {},
    inputs: readonly string[] = [],
  ) {
    const main = join(projectRoot, "test/support/programs/fake-main.ts");
    this.child = Bun.spawn([process.execPath, main, "up", "--port", String(port), ...inputs], {
      cwd,
      env: { ...cleanEnvironment(), ...environment },
      stdio: ["ignore", "pipe", "pipe"],
    });
    void this.read(this.child.stdout, (text) => (this.stdout += text));
    void this.read(this.child.stderr);
  }

  signal(signal: NodeJS.Signals): void {
    this.child.kill(signal);
  }

  ended(): Promise<number> {
    return this.child.exited;
  }

  async prints(text: string): Promise<void> {
    await eventually(() => this.output.includes(text), {
      deadlineMs: DEADLINE_MS,
      what: () => `"${text}" in:\n${this.output}`,
    });
  }

  /** Waits for the node, because `up` reports a cluster whose third node may still be starting. */
  pidOf(node: number): Promise<number> {
    const what = `the pid of node${node}`;
    return eventually(async () => (await this.childId(node)) ?? false, { deadlineMs: DEADLINE_MS, what });
  }

  async childId(node: number): Promise<number | undefined> {
    try {
      const response = await fetch(`http://127.0.0.1:${this.port + node - 1}/pid`, {
        signal: AbortSignal.timeout(500),
      });
      return ((await response.json()) as { pid: number }).pid;
    } catch {
      return undefined;
    }
  }

  private async read(stream: ReadableStream<Uint8Array>, keep = (_text: string): unknown => ""): Promise<void> {
    const decoder = new TextDecoder();
    for await (const chunk of stream) {
      const text = decoder.decode(chunk, { stream: true });
      this.output += text;
      keep(text);
    }
  }
}

let folder: string;
let running: Up | undefined;

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), "mufakat-up-"));
});

afterEach(async () => {
  running?.signal("SIGKILL");
  await running?.ended();
  running = undefined;
  rmSync(folder, { recursive: true, force: true });
});

function up(environment: Record<string, string> = {}, inputs: readonly string[] = []): Up {
  running = new Up(freePorts(3)[0]!, folder, environment, inputs);
  return running;
}

describe("up", () => {
  test("starts the nodes, prints the leader and an example, and stops on one Ctrl-C", async () => {
    const cluster = up({
      NODE_ID: "stray",
      PORT: "1",
      ALL_NODES: "http://stray:1",
      MUFAKAT_NODES: "3",
      MUFAKAT_PORT: "1",
    });
    await cluster.prints("3 nodes, node1 leads in term 1.");
    expect(cluster.output).toContain(`curl -X POST 'localhost:${cluster.port + 1}/lock/orders?`);
    await eventually(() => cluster.output.match(/ listening /g)?.length === 3, {
      deadlineMs: DEADLINE_MS,
      what: "three listening nodes",
    });
    expect(cluster.output).toMatch(/^node2 \| \d\d:\d\d:\d\d\.\d{3} info {2}listening/m);
    expect(cluster.output).not.toContain("\x1b[");
    expect(cluster.output).not.toContain("is not a setting");
    cluster.signal("SIGINT");
    // Send a second signal like npm, which forwards the signal that the terminal has already sent.
    cluster.signal("SIGTERM");
    expect(await cluster.ended()).toBe(0);
    await cluster.prints("all nodes have stopped");
    expect(cluster.output.match(/ info {2}stopped/g)).toHaveLength(3);
  });

  test("reads its settings from a file and prints one line of JSON when it is ready", async () => {
    const file = join(folder, "up.toml");
    writeFileSync(file, 'nodes = 1\ndata = "here"\nlog-format = "json"\n');
    // The children must not inherit this file: they would reject the settings of `up`.
    const cluster = up({ MUFAKAT_CONFIG: file }, ["--json"]);
    await cluster.prints('"msg":"listening"');
    await eventually(() => cluster.stdout.includes("\n"), { what: "a line on standard output" });
    const url = `http://127.0.0.1:${cluster.port}`;
    const process_id = await cluster.pidOf(1);
    const ready = { leader: "node1", term: 1, data: "here", nodes: [{ node_id: "node1", url, process_id }] };
    cluster.signal("SIGTERM");
    expect(await cluster.ended()).toBe(0);
    await cluster.prints("all nodes have stopped");
    expect(cluster.stdout).toBe(`${JSON.stringify(ready)}\n`);
  });

  test("restarts a killed node", async () => {
    const cluster = up();
    await cluster.prints("leads in term");
    const before = await cluster.pidOf(2);
    process.kill(before, "SIGKILL");
    await cluster.prints("node2 was killed by SIGKILL; restarting in 250 ms");
    await eventually(async () => ![undefined, before].includes(await cluster.childId(2)), { what: "a new node2" });
  });

  test("backs off when a node keeps crashing", async () => {
    const cluster = up({ FAKE_CRASH: "node3" });
    await cluster.prints("node3 exited with code 3; restarting in 250 ms");
    await cluster.prints("node3 exited with code 3; restarting in 1000 ms");
    await cluster.prints("leads in term");
  });

  test("stops all nodes when one refuses its first start, and prints the reason", async () => {
    // Only node1 would lead. Otherwise the cluster could count as started before a slow node refuses.
    const cluster = up({ FAKE_REFUSE: "node1" });
    expect(await cluster.ended()).toBe(78);
    await cluster.prints("mufakat: node1 cannot start: change the moon first.\n");
    expect(cluster.output).not.toContain("restarting");
    await eventually(async () => (await cluster.childId(2)) === undefined, { what: "the end of node2" });
  });

  test("leaves no node running when it is killed with -9", async () => {
    const cluster = up();
    await cluster.prints("leads in term");
    const children = await Promise.all([1, 2, 3].map((node) => cluster.pidOf(node)));
    cluster.signal("SIGKILL");
    await cluster.ended();
    await eventually(() => children.every((child) => !isAlive(child)), { what: "the end of all nodes" });
  });

  test("kills an unresponsive node on the second signal", async () => {
    const cluster = up();
    await cluster.prints("leads in term");
    const stuck = await cluster.pidOf(3);
    process.kill(stuck, "SIGSTOP");
    cluster.signal("SIGINT");
    await cluster.prints("repeat to kill them");
    // `up` treats a signal right after the first as a duplicate, so keep signalling.
    const resend = () => {
      cluster.signal("SIGINT");
      return cluster.output.includes("killing all nodes");
    };
    await eventually(resend, { what: "a second signal" });
    expect(await cluster.ended()).toBe(0);
    expect(isAlive(stuck)).toBe(false);
  });

  test("names the port that is taken before it starts anything", async () => {
    const port = freePorts(3)[0]!;
    const taken = Bun.listen({ hostname: "127.0.0.1", port: port + 1_002, socket: { data() {} } });
    running = new Up(port, folder);
    expect(await running.ended()).toBe(75);
    taken.stop(true);
    await running.prints(`mufakat: port ${port + 1_002} is taken`);
    expect(running.output.trim().split("\n")).toHaveLength(1);
  });

  test("passes JSON logs through unchanged and still prints its own messages", async () => {
    const cluster = up({}, ["--log-format", "json", "--nodes", "1"]);
    await cluster.prints("1 node, node1 leads");
    expect(cluster.output).toContain('"node":"node1","address"');
    expect(cluster.output).not.toContain("node1 | ");
  });
});

function isAlive(processId: number): boolean {
  try {
    process.kill(processId, 0);
    return true;
  } catch {
    return false;
  }
}
