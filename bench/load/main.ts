import { existsSync, writeFileSync } from "node:fs";
import { parseArgs } from "node:util";
import { executableProgram, sourceProgram } from "../../test/support/cluster/process-cluster.ts";
import { benchBacklog } from "./backlog.ts";
import { cacheCommand } from "./cache/command.ts";
import { benchClient } from "./client.ts";
import { compareCommand } from "./compare/command.ts";
import { benchEndurance } from "./endurance.ts";
import { benchFailover } from "./failover.ts";
import { benchIdle } from "./idle.ts";
import { benchLocks } from "./locks.ts";
import { ledgerCommand } from "./ledger/command.ts";
import { machineFacts } from "./machine.ts";
import { queueCommand } from "./queue/command.ts";
import { stores } from "./queue/contenders.ts";
import type { Summary } from "./samples.ts";
import { benchMixed } from "./mixed/command.ts";
import { benchRestart } from "./restart.ts";
import { benchRolling } from "./rolling.ts";
import { benchSaturation } from "./saturation.ts";
import { benchSecurity } from "./security.ts";
import { benchSnapshots } from "./snapshots.ts";
import { benchUi } from "./ui.ts";
import { numberFlag, UsageError } from "./usage.ts";
import { versionsCommand } from "./versions/command.ts";

const USAGE = `npm run bench:load -- compare [--quick] [--parts locks,open-loop,messages,failover,pause,partition,scale] [--disk-ms 0] [--rate N] [--outstanding 64,1] [--warm 6] [--runs 5] [--seconds 2] [--samples 5] [--write] [--json FILE]
npm run bench:load -- versions --before CHECKOUT [--quick] [--parts inside,cold,http,idle,failover] [--disk-ms 0] [--outstanding 64,256] [--warm 25] [--runs 5] [--seconds 3] [--samples 5] [--queues 10000] [--json FILE]
npm run bench:load -- queue [--quick] [--outstanding 1,64,256] [--batches 1,10,100] [--bodies 100,10000] [--queues 1] [--stores embedded,redis] [--runs 3] [--seconds 2] [--json FILE]
npm run bench:load -- cache [--quick] [--sizes 1,3,5] [--runs 5] [--seconds 2] [--samples 1000] [--json FILE]
npm run bench:load -- ledger [--quick] [--sizes 4,5,7] [--outstanding 1,64,256,1024] [--bodies 128,4096] [--faults crashed,silent] [--runs 3] [--seconds 2] [--samples 5] [--json FILE]
npm run bench:load -- client [--parts locks,queues] [--warm 30] [--runs 5] [--seconds 10] [--json FILE]
npm run bench:load -- ui [--runs 5] [--seconds 8] [--json FILE]
npm run bench:load -- security [--parts tls,noise] [--warm 30] [--runs 5] [--seconds 10] [--json FILE]
npm run bench:load -- mixed [--seconds 15] [--write] [--json FILE]
npm run bench:load -- locks|failover|rolling|saturation|idle|endurance|restart|snapshots|backlog [--size 3] [--runs 5] [--seconds 4] [--kills 20] [--rounds 2] [--outstanding 1,64,256] [--operations 5000000] [--holds 200000] [--messages 2000000] [--json FILE]`;

const { values, positionals } = readArguments();

function readArguments() {
  try {
    return parseArgs({
      allowPositionals: true,
      options: {
        size: { type: "string", default: "3" },
        runs: { type: "string" },
        seconds: { type: "string" },
        warm: { type: "string" },
        before: { type: "string" },
        rate: { type: "string" },
        "disk-ms": { type: "string" },
        kills: { type: "string", default: "20" },
        rounds: { type: "string", default: "2" },
        outstanding: { type: "string" },
        operations: { type: "string" },
        holds: { type: "string", default: "200000" },
        messages: { type: "string", default: "2000000" },
        samples: { type: "string" },
        batches: { type: "string" },
        bodies: { type: "string" },
        queues: { type: "string" },
        sizes: { type: "string" },
        stores: { type: "string", default: "embedded" },
        faults: { type: "string" },
        parts: { type: "string" },
        quick: { type: "boolean", default: false },
        write: { type: "boolean", default: false },
        json: { type: "string" },
      },
    });
  } catch (error) {
    return refuseUsage(`${(error as Error).message}\n${USAGE}`);
  }
}

function refuseUsage(message = USAGE): never {
  console.error(message);
  process.exit(64);
}

// Prefer the executable, which is what users run.
const program = existsSync(executableProgram[0] ?? "") ? executableProgram : sourceProgram;
const size = Number(values.size);
const seconds = values.seconds === undefined ? undefined : Number(values.seconds);
const rounds = { warmSeconds: Number(values.warm ?? 30), rounds: Number(values.runs ?? 5), seconds: seconds ?? 10 };
const outstanding = numbers(values.outstanding);

function numbers(list: string | undefined): number[] | undefined {
  return list?.split(",").map(Number);
}

async function run(scenario: string | undefined): Promise<Record<string, Summary>> {
  switch (scenario) {
    case "locks":
      return benchLocks({
        program,
        size,
        outstanding: outstanding ?? [1, 64, 256],
        runs: Number(values.runs ?? 5),
        seconds: seconds ?? 4,
      });
    case "client":
      return benchClient(program, values.parts ?? "locks,queues", rounds);
    case "security":
      return benchSecurity(program, values.parts ?? "tls,noise", rounds);
    case "failover":
      return benchFailover({ program, size, kills: Number(values.kills) });
    case "rolling":
      return benchRolling({ program, size, rounds: Number(values.rounds), outstanding: outstanding?.[0] ?? 64 });
    case "saturation":
      return benchSaturation({ program, size, seconds: seconds ?? 600, outstanding: outstanding?.[0] ?? 64 });
    case "endurance": {
      const operations = Number(values.operations ?? 5_000_000);
      return benchEndurance({ program, size, operations, outstanding: outstanding?.[0] ?? 64 });
    }
    case "restart": {
      const operations = Number(values.operations ?? 400_000);
      return benchRestart({
        program,
        size,
        operations,
        holds: Number(values.holds),
        restarts: Number(values.runs ?? 6),
      });
    }
    case "backlog":
      return benchBacklog({
        program,
        size,
        messages: Number(values.messages),
        sample: Number(values.samples ?? 200_000),
        restarts: Number(values.runs ?? 3),
      });
    case "snapshots":
      return benchSnapshots({ program, size, holds: Number(values.holds), snapshots: Number(values.runs ?? 20) });
    case "mixed":
      return benchMixed(program, seconds ?? 15, values.write);
    case "ui":
      return benchUi({ program, size, runs: rounds.rounds, seconds: seconds ?? 8 });
    case "idle":
      return benchIdle({ program, size, seconds: seconds ?? 30 });
    default:
      return refuseUsage();
  }
}

async function runComparison(): Promise<never> {
  const { quick, parts, write, json, runs, samples, warm, rate, queues } = values;
  try {
    const flags = { quick, parts, write, json, diskMs: numberFlag("disk-ms", values["disk-ms"] ?? "0", 0) };
    const clients = values.outstanding?.split(",").map((text) => numberFlag("outstanding", text, 1));
    const effort = {
      ...(runs !== undefined && { rounds: numberFlag("runs", runs, 1) }),
      ...(values.seconds !== undefined && { seconds: numberFlag("seconds", values.seconds, 0.01) }),
      ...(warm !== undefined && { warmSeconds: numberFlag("warm", warm, 0.01) }),
      ...(samples !== undefined && { samples: numberFlag("samples", samples, 1) }),
      ...(rate !== undefined && { rate: numberFlag("rate", rate, 1) }),
      ...(queues !== undefined && { queues: numberFlag("queues", queues, 1) }),
      ...(clients !== undefined && { outstanding: clients }),
    };
    if (positionals[0] === "compare") await compareCommand(program, flags, effort);
    else await versionsCommand(values.before, flags, effort);
  } catch (error) {
    if (error instanceof UsageError) refuseUsage(error.message);
    throw error;
  }
  // Exit explicitly: third-party clients keep timers after they are closed.
  return process.exit(0);
}

async function runQueue(): Promise<never> {
  const { runs } = values;
  const [batches, bodies, queues] = [numbers(values.batches), numbers(values.bodies), numbers(values.queues)];
  await queueCommand(
    program,
    { quick: values.quick, json: values.json, stores: stores.filter((store) => values.stores.includes(store)) },
    {
      ...(runs !== undefined && { rounds: Number(runs) }),
      ...(seconds !== undefined && { seconds }),
      ...(outstanding !== undefined && { outstanding }),
      ...(batches !== undefined && { batches }),
      ...(bodies !== undefined && { bodies }),
      ...(queues !== undefined && { queues }),
    },
  );
  // Exit explicitly: third-party clients keep timers after they are closed.
  return process.exit(0);
}

async function runCache(): Promise<never> {
  const { runs, samples } = values;
  const sizes = numbers(values.sizes);
  await cacheCommand(
    program,
    { quick: values.quick, json: values.json },
    {
      ...(runs !== undefined && { rounds: Number(runs) }),
      ...(seconds !== undefined && { seconds }),
      ...(samples !== undefined && { samples: Number(samples) }),
      ...(sizes !== undefined && { sizes }),
    },
  );
  return process.exit(0);
}

async function runLedger(): Promise<void> {
  const { runs, samples, faults } = values;
  const [bytes, sizes] = [numbers(values.bodies), numbers(values.sizes)];
  await ledgerCommand(
    program,
    { quick: values.quick, json: values.json },
    {
      ...(runs !== undefined && { rounds: Number(runs) }),
      ...(seconds !== undefined && { seconds }),
      ...(outstanding !== undefined && { outstanding }),
      ...(bytes !== undefined && { bytes }),
      ...(sizes !== undefined && { sizes }),
      ...(faults !== undefined && { faults: faults === "" ? [] : faults.split(",") }),
      ...(samples !== undefined && { viewChanges: Number(samples) }),
    },
  );
  process.exit(0);
}

const facts = machineFacts();
console.log(`${program === executableProgram ? "executable" : "sources"}, ${size} nodes; ${JSON.stringify(facts)}`);
if (positionals[0] === "compare" || positionals[0] === "versions") await runComparison();
if (values["disk-ms"] !== undefined) refuseUsage("--disk-ms works only with compare and versions");
if (positionals[0] === "queue") await runQueue();
if (positionals[0] === "ledger") await runLedger();
if (positionals[0] === "cache") await runCache();
const results = await run(positionals[0]);
if (values.json !== undefined) {
  const measured = { scenario: positionals[0], at: new Date().toISOString(), nodes: size, machine: facts, results };
  writeFileSync(values.json, `${JSON.stringify(measured, null, 2)}\n`);
}
