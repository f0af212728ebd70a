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
  private listener: ((signal: StopSignal) => void) | undefined;
  private names: readonly StopSignal[] = [];

  subscribe(listener: (signal: StopSignal) => void, names: readonly StopSignal[] = ["SIGINT", "SIGTERM"]): () => void {
    this.listener = listener;
    this.names = names;
    return () => {
      this.listener = undefined;
    };
  }

  onHangup(): () => void {
    return () => {};
  }

  get subscribed(): boolean {
    return this.listener !== undefined;
  }

  send(signal: StopSignal): void {
    if (this.names.includes(signal)) this.listener?.(signal);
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
