import { isExecutable } from "./cli/launch.ts";
import { fstatSync } from "node:fs";
import { isatty } from "node:tty";
import { runCli } from "./cli/application.ts";
import type { CliContext } from "./cli/context.ts";
import { ignoresSignal, ProcessSignals } from "./cli/support/process-signals.ts";
import { outputWritten, StandardStream } from "./cli/support/streams/standard-stream.ts";

/** After a stop signal, how long to wait for a stalled reader of the output. */
const LAST_OUTPUT_MS = 2_000;

const signals = new ProcessSignals(process);
const stdout = new StandardStream(process.stdout);
const stderr = new StandardStream(process.stderr);

const context: CliContext = {
  process: { stdout, stderr, env: process.env },
  environment: process.env,
  selfCommand: isExecutable ? [process.execPath] : [process.execPath, ...process.execArgv, Bun.main],
  async startNode(configuration, log, signal) {
    const { startNode } = await import("./node/server/assembly/node.ts");
    const { createApp } = await import("../routes/app.ts");
    return startNode(configuration, { createApp, log, signal });
  },
  signals,
  hasTerminal: [0, 1, 2].some((descriptor) => isatty(descriptor)),
  isInteractive: [0, 1, 2].every((descriptor) => isatty(descriptor)),
  ignores: ignoresSignal,
  async endOfInput() {
    for await (const _chunk of Bun.stdin.stream()) {
      // Discard the input.
    }
  },
  input: () => Bun.stdin.stream(),
  get inputBytes() {
    try {
      const input = fstatSync(0);
      return input.isFile() ? input.size : undefined;
    } catch {
      return undefined;
    }
  },
  outputBytes: stdout.write,
  outputTaken: (signal) => stdout.taken(signal),
};

const code = await runCli(process.argv.slice(2), context);
const deadline = signals.isStopRequested ? AbortSignal.timeout(LAST_OUTPUT_MS) : undefined;
process.exit(await outputWritten(code, { stdout, stderr }, deadline));
