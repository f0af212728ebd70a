import type { CommandContext, StricliProcess } from "@stricli/core";
import type { StartNode } from "../node/server/assembly/running-node.ts";
import type { Environment } from "../node/settings/settings.ts";

/** A command's access to the process. `main.ts` supplies the real implementation, and tests supply fakes. */
export interface CliContext extends CommandContext {
  readonly process: CliProcess;
  readonly environment: Environment;
  /** The command line that runs this program again: the executable, or Bun and the path of `main.ts`. */
  readonly selfCommand: readonly string[];
  readonly startNode: StartNode;
  readonly signals: StopSignals;
  /** Whether any standard stream is a terminal. If so, the terminal signals child processes directly. */
  readonly hasTerminal: boolean;
  /** Whether all standard streams are terminals, so that a user can answer a prompt. */
  readonly isInteractive: boolean;
  /**
   * Whether the process inherited the signal as ignored, as under nohup(1). Call it before subscribing to the signal,
   * because a subscription changes the answer.
   */
  ignores(signal: StopSignal): boolean;
  /** The command of `lock run`: the arguments after `--`. */
  readonly childCommand?: readonly string[];
  /** Resolves at the end of standard input, which tells a supervised node that its parent has exited. */
  endOfInput(): Promise<void>;
  /**
   * Standard input. It can be read only once.
   *
   * @param flag the flag whose value is `-`, if the caller reads on its behalf
   * @throws {CliError} if another flag's value is `-`
   */
  input(flag?: string): AsyncIterable<Uint8Array>;
  /** The size of standard input, if it is a file. */
  readonly inputBytes: number | undefined;
  /** Writes raw bytes to standard output; see `printExactly`. */
  outputBytes(bytes: Uint8Array): void;
  /**
   * Resolves to true once standard output is flushed, or to false if it is closed or the signal aborts first. After
   * false, end the command without acking the latest output.
   */
  outputTaken(signal?: AbortSignal): Promise<boolean>;
}

export interface CliProcess extends StricliProcess {
  exitCode?: number;
  readonly stdout: CliStream;
  readonly stderr: CliStream;
}

export interface CliStream {
  /** Writes text. Put untrusted text into it only through the `plain` template tag. */
  readonly write: (text: string) => void;
  readonly isTTY?: boolean | undefined;
  /** Colour depth in bits, which the help printer queries. Absent when colour is off. */
  readonly getColorDepth?: () => number;
  /** The same stream without escaping of control characters, for progress bars and exact output. */
  readonly unguarded?: CliStream;
}

export type StopSignal = "SIGINT" | "SIGTERM" | "SIGHUP" | "SIGQUIT";

export interface StopSignals {
  /**
   * @param names defaults to SIGINT and SIGTERM
   * @returns a function that unsubscribes
   */
  subscribe(listener: (signal: StopSignal) => void, names?: readonly StopSignal[]): () => void;
  /**
   * Treats SIGHUP as a request to reload.
   *
   * @param closed called as well if the signal came because the terminal that shows the output was closed
   * @returns a function that unsubscribes
   */
  onHangup(reload: () => void, closed: () => void): () => void;
}

/** Uses colour only on a terminal, and respects NO_COLOR (no-color.org). */
export function usesColour(stream: CliStream, environment: Environment): boolean {
  return stream.isTTY === true && (environment["NO_COLOR"] ?? "") === "" && environment["TERM"] !== "dumb";
}
