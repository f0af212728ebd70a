import { exitCode } from "../support/exit-code.ts";
import { isStandardOutput } from "../support/streams/output-stream.ts";
import { printExactly } from "../support/streams/output.ts";
import { adversaryNames, simFlags } from "./sim/flags.ts";
import { command, warnOfUnused } from "../support/definition/command.ts";

export const simCommand = command({
  brief: "Run clusters in a deterministic simulation",
  details: [
    "Runs the production code on a simulated network, disk and clock with random faults. It checks invariants " +
      "after every event, then heals the faults and checks that the cluster recovers. The same seeds give the " +
      "same runs and the same final hash. --history writes JSON lines, even if a check fails; " +
      "test/torture/README.md describes them.",
    `Adversaries: ${adversaryNames.join(", ")}.`,
  ],
  json:
    "one line per run, {seed, hash, nodes, virtual_ms, events, faults, ends, failure, …}; failure is null or " +
    "{rule, message, stack, events, trace, replay}",
  exitCodes: "0 all runs passed, 1 a run failed",
  flags: simFlags,
  async run(context) {
    const flags = { ...context.flags, json: context.json };
    if (flags.pbft)
      warnOfUnused(context, ["queues", "workers", "jobs", "stores", "cache", "losses", "history"], "with --pbft");
    else warnOfUnused(context, ["adversary", "changes"], "without --pbft");
    if (flags.losses && !(flags.pbft || flags.queues || flags.workers || flags.jobs || flags.stores)) {
      context.warn("--losses has no shard to destroy without --queues.");
    }
    if (flags.seeds === 0) context.warn("--seeds 0 checks nothing.");
    // Loaded on demand, so that a production node never evaluates the simulator.
    const { runSeed } = await import("../../sim/run-seed.ts");
    const { runLedgerSeed } = await import("../../sim/ledger/run-ledger-seed.ts");
    const { ledgerSeedSteps, runWhileRead, seedSteps } = await import("./sim/run-seeds.ts");
    const printsHistory = !flags.pbft && flags.history !== undefined && isStandardOutput(flags.history);
    const writeHistory = printsHistory ? (text: string): void => printExactly(context, text) : undefined;
    const write = (line: string): void => context.process[printsHistory ? "stderr" : "stdout"].write(`${line}\n`);
    const command = "mufakat sim";
    const steps = flags.pbft
      ? ledgerSeedSteps(flags, { run: runLedgerSeed, command, write })
      : seedSteps(flags, { run: runSeed, command, write, writeHistory });
    if (await runWhileRead(steps, () => context.outputTaken())) context.process.exitCode = exitCode.failure;
  },
});
