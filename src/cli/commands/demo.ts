import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { StartError } from "../../core/kernel/start-error.ts";
import { messageOf } from "../../core/kernel/thrown.ts";
import { contendedLock, crashingConsumer, deadlock, failover, lyingPrimary, pausedReader } from "./demo/scenarios.ts";
import { DemoCluster, type Stage } from "./demo/stage.ts";
import { exitCode } from "../support/exit-code.ts";
import { tableText } from "../support/streams/output.ts";
import { command } from "../support/definition/command.ts";
import { platform } from "../../node/io/platform.ts";

export const demoCommand = command({
  brief: "Demonstrate and check the cluster's guarantees",
  details: [
    "Starts four temporary nodes and runs clients while it kills one node, pauses one and makes one " +
      "Byzantine. It takes under two minutes, prints a table of results and cleans up.",
  ],
  json: "[{claim, holds, seen}], with the narration on standard error",
  exitCodes: "0 every claim holds, 1 a claim failed, 78 no directory is writable",
  async run(context) {
    const tell = (line: string): void =>
      (context.json ? context.process.stderr : context.process.stdout).write(`${line}\n`);
    const directory = makeScratchDirectory();
    const cluster = new DemoCluster(context, directory);
    const unsubscribe = context.signals.subscribe(() => cluster.interrupt());
    let stage: Stage | undefined;
    let end: string | undefined;
    try {
      stage = await cluster.start(tell);
      await play(stage, (file) => cluster.verify(file));
    } catch (error) {
      end = messageOf(error);
    } finally {
      await cluster.stop();
      unsubscribe();
      try {
        rmSync(directory, { recursive: true, force: true });
      } catch (error) {
        // On Windows, another program such as a virus scanner may hold a file open.
        context.warn(`${directory} could not be removed (${messageOf(error)}): delete it yourself.`);
      }
    }
    const claims = [...(stage?.claims ?? [])];
    if (end !== undefined) claims.push({ claim: "the demo runs to completion", holds: false, seen: end });
    const rows = claims.map(({ claim, holds, seen }) => [holds ? "✓" : "✗", claim, seen]);
    context.print(claims, `\n${tableText(context, ["", "claim", "seen"], rows)}`);
    context.process.exitCode = claims.every(({ holds }) => holds) ? exitCode.ok : exitCode.failure;
  },
});

/** A container may have no writable temporary directory. Its working directory is then its data volume. */
function makeScratchDirectory(): string {
  const failures: string[] = [];
  // The working directory may be a node's data directory, where a node tolerates an unknown folder only if it is
  // hidden.
  for (const prefix of [join(tmpdir(), "mufakat-demo-"), ".mufakat-demo-"]) {
    try {
      return resolve(mkdtempSync(prefix));
    } catch (error) {
      failures.push((error as NodeJS.ErrnoException).code ?? String(error));
    }
  }
  throw new StartError(
    `The demo can write neither to ${tmpdir()} nor to the working directory (${failures.join(", ")}): set TMPDIR to a writable directory.`,
  );
}

async function play(stage: Stage, verify: (file: string) => Promise<string | undefined>): Promise<void> {
  await contendedLock(stage);
  await deadlock(stage);
  const killed = await failover(stage);
  await crashingConsumer(stage);
  const [reader = killed] = stage.others(killed).toReversed();
  if (platform.hasSignals) await pausedReader(stage, reader);
  else stage.tell("Cache: skipped, because this scenario pauses a node with SIGSTOP, which Windows lacks.");
  await lyingPrimary(stage, verify);
}
