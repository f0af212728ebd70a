/** The machines of a deployment. Each is a directory and an environment, in which a shell runs commands as typed. */
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { shellWord } from "../../../../src/api/text/shell-word.ts";
import { eventually } from "../../eventually.ts";
import { freePorts } from "../../free-ports.ts";
import { cleanEnvironment, type Program } from "../../cluster/process-cluster.ts";
import type { CommandRun } from "../../cli/run-command.ts";

type Child = Bun.Subprocess<"ignore", "pipe", "pipe">;

/** The deadline is generous, because processes start slowly on a busy machine. */
export const DEADLINE_MS = 60_000;
const MAX_LOG = 200_000;

export class Machine {
  /** The variables of every command, as from an environment file. */
  readonly settings: Record<string, string> = {};
  /** The output of the process that {@link start} started last. */
  log = "";
  private process: Child | undefined;
  private exited: Promise<number> = Promise.resolve(0);

  constructor(
    readonly directory: string,
    program: Program,
  ) {
    mkdirSync(this.path("bin"), { recursive: true });
    this.install(program);
  }

  path(...names: readonly string[]): string {
    return join(this.directory, ...names);
  }

  /** Makes `mufakat` on this machine run the program. */
  install(program: Program): void {
    const script = `#!/bin/sh\nexec ${program.map(shellWord).join(" ")} "$@"\n`;
    writeFileSync(this.path("bin/mufakat"), script, { mode: 0o755 });
  }

  /** Runs a command line to its end. @throws unless it exits with `code` */
  async run(line: string, code: number | "any" = 0): Promise<CommandRun> {
    const child = this.spawn(line, DEADLINE_MS);
    const [stdout = "", stderr = ""] = await Promise.all(
      [child.stdout, child.stderr].map((each) => new Response(each).text()),
    );
    const actual = await child.exited;
    if (code === "any" || actual === code) return { code: actual, stdout, stderr };
    throw new Error(`${line}\nexited with ${actual} instead of ${code}:\n${stdout}${stderr}`);
  }

  /** Repeats a command line until its output passes the test. @returns that output */
  async runUntil(line: string, isAwaited: (output: string) => boolean): Promise<string> {
    let output = "";
    const probe = async (): Promise<boolean> => {
      const { stdout, stderr } = await this.run(line, "any");
      output = stdout + stderr;
      return isAwaited(output);
    };
    const what = (): string => `${line} passes ${isAwaited.toString()}\n${output}`;
    await eventually(probe, { deadlineMs: DEADLINE_MS, intervalMs: 300, what });
    return output;
  }

  /** Starts the machine's long-running command. */
  start(line = "mufakat serve"): void {
    if (this.isRunning) throw new Error(`${this.directory} already runs a process`);
    const child = this.spawn(`exec ${line}`);
    this.log = "";
    const collect = async (stream: ReadableStream<Uint8Array>): Promise<void> => {
      const decoder = new TextDecoder();
      for await (const chunk of stream) this.log = (this.log + decoder.decode(chunk, { stream: true })).slice(-MAX_LOG);
    };
    this.process = child;
    this.exited = Promise.all([child.exited, collect(child.stdout), collect(child.stderr)]).then(([code]) => code);
  }

  get isRunning(): boolean {
    return this.process?.exitCode === null && this.process.signalCode === null;
  }

  /** Waits until the process has printed the text. */
  async logs(text: string | RegExp): Promise<void> {
    const hasText = (): boolean => (typeof text === "string" ? this.log.includes(text) : text.test(this.log));
    await eventually(hasText, { deadlineMs: DEADLINE_MS, what: () => `the log has ${text}\n${this.log}` });
  }

  signal(signal: NodeJS.Signals): void {
    this.process?.kill(signal);
  }

  /** Waits for the process to end by itself. @returns its exit code */
  async exit(): Promise<number> {
    await eventually(() => !this.isRunning, { deadlineMs: DEADLINE_MS, what: () => `the process exits\n${this.log}` });
    return this.exited;
  }

  /** @returns the exit code */
  stop(signal: NodeJS.Signals = "SIGTERM"): Promise<number> {
    this.signal(signal);
    return this.exit();
  }

  private spawn(line: string, timeout?: number): Child {
    const inherited = cleanEnvironment();
    return Bun.spawn(["bash", "-o", "pipefail", "-c", line], {
      cwd: this.directory,
      env: { ...inherited, ...this.settings, PATH: `${this.path("bin")}:${inherited["PATH"]}` },
      stdio: ["ignore", "pipe", "pipe"],
      ...(timeout !== undefined && { timeout }),
      killSignal: "SIGKILL",
    });
  }
}

/** A machine that runs one node, with TLS and tokens. */
export class NodeMachine extends Machine {
  readonly data = this.path("data");
  /** The client address. */
  address = "";
  /** The default peer address, whose port is that of {@link address} plus 1000. */
  peerAddress = "";
  /** A validator that has lost its records stops signing, and the ledger's anchors belong to its former audit log. */
  hasLostRecords = false;
  /** Whether the validator's key was rotated after it lost its records, so that it signs again. */
  hasNewKey = false;

  constructor(
    readonly id: string,
    directory: string,
    program: Program,
  ) {
    super(directory, program);
    Object.assign(this.settings, {
      MUFAKAT_ID: id,
      MUFAKAT_DATA: this.data,
      // A node that listens beyond loopback has these three settings by default.
      MUFAKAT_PEER_TLS: "require",
      MUFAKAT_CLIENT_TLS: "require",
      MUFAKAT_TOKENS: "require",
      // A busy machine would otherwise cause elections of its own.
      MUFAKAT_HEARTBEAT_MS: "150",
      MUFAKAT_ELECTION_TIMEOUT_MS: "900",
    });
    this.listenOn("127.0.0.1");
  }

  get url(): string {
    return `https://${this.address}`;
  }

  get isValidator(): boolean {
    return "MUFAKAT_SECRETS" in this.settings;
  }

  /** Sets the node's address to a new port of the host. */
  listenOn(host: string): void {
    const [port = 0] = freePorts(1);
    this.address = `${host}:${port}`;
    this.peerAddress = `${host}:${port + 1_000}`;
    this.settings["MUFAKAT_LISTEN"] = this.address;
  }

  /** Kills the node and deletes its data directory. Its keys and settings stay. */
  async loseDisk(): Promise<void> {
    await this.stop("SIGKILL");
    rmSync(this.data, { recursive: true, force: true });
    [this.hasLostRecords, this.hasNewKey] = [true, false];
  }
}
