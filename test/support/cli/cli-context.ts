import type { RouteMap } from "@stricli/core";
import type { CliContext, CliProcess, StopSignal, StopSignals } from "../../../src/cli/context.ts";
import { runCli } from "../../../src/cli/application.ts";
import type { Reloaded, RunningNode, StartNode } from "../../../src/node/server/assembly/running-node.ts";

export interface CliRun {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

/** Signals that a test sends itself. */
export class TestSignals implements StopSignals {
  private readonly listeners = new Map<(signal: StopSignal) => void, readonly StopSignal[]>();

  subscribe(listener: (signal: StopSignal) => void, names: readonly StopSignal[] = ["SIGINT", "SIGTERM"]): () => void {
    this.listeners.set(listener, names);
    return () => void this.listeners.delete(listener);
  }

  onHangup(): () => void {
    return () => {};
  }

  get subscribed(): boolean {
    return this.listeners.size > 0;
  }

  send(signal: StopSignal): void {
    for (const [listener, names] of new Map(this.listeners)) if (names.includes(signal)) listener(signal);
  }
}

/** A context that by default cannot start a node and receives no signals. */
export function cliContext(process: CliProcess, parts: Partial<CliContext> = {}): CliContext {
  return {
    process,
    environment: {},
    selfCommand: ["mufakat"],
    startNode: () => Promise.reject(new Error("this test starts no node")),
    signals: new TestSignals(),
    hasTerminal: false,
    isInteractive: false,
    ignores: () => false,
    endOfInput: () => new Promise<void>(() => {}),
    input: () => new Blob([]).stream(),
    inputBytes: undefined,
    outputBytes: (bytes) => process.stdout.write(new TextDecoder().decode(bytes)),
    outputTaken: () => Promise.resolve(true),
    ...parts,
  };
}

/** Runs a command line in this process and returns its exit code and output. */
export async function cli(
  inputs: readonly string[],
  parts: Partial<CliContext> = {},
  routes?: RouteMap<CliContext>,
): Promise<CliRun> {
  let stdout = "";
  let stderr = "";
  const streams = {
    stdout: { write: (text: string) => void (stdout += text) },
    stderr: { write: (text: string) => void (stderr += text) },
  };
  const code = await runCli(inputs, cliContext(streams, parts), routes);
  return { code, stdout, stderr };
}

/** A node that does nothing until it is stopped or made to fail. */
export class FakeNode implements RunningNode {
  readonly address = { host: "127.0.0.1", port: 18001 };
  readonly peerAddress = { host: "127.0.0.1", port: 19001 };
  stops = 0;
  private readonly failure = Promise.withResolvers<Error>();

  get failed(): Promise<Error> {
    return this.failure.promise;
  }

  readonly start: StartNode = () => Promise.resolve(this);

  reload(): Reloaded {
    return { reloaded: [], needsRestart: [], failed: [] };
  }

  fail(error: Error): void {
    this.failure.resolve(error);
  }

  waitToStop(): Promise<void> {
    return Promise.resolve();
  }

  stop(): Promise<void> {
    this.stops += 1;
    return Promise.resolve();
  }
}
