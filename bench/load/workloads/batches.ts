/** Batch handlers on a backlog, each against a plain worker with as many slots. */
import { structuredBody } from "../clients/body.ts";
import type { Tally } from "../clients/closed-loop.ts";
import { driven } from "../clients/driven.ts";
import type { BacklogSetup, BatchSetup } from "../drivers/batches.ts";
import { figure } from "../report/markdown.ts";
import type { Stage } from "../rounds/stage.ts";
import { type Contender, type Load, ours, type Sample, type Workload } from "../rounds/workload.ts";
import { ourPorts } from "../servers/mufakat.ts";
import { cpuSecondsOf, untilQuiet } from "../servers/usage.ts";
import { wholeRate } from "./jobs.ts";

type Kind = "Jobs" | "Messages";
type Shape = Pick<BatchSetup, "size" | "concurrency">;

const data = structuredBody(100);
/** CPU time comes in steps of 10 ms, and a message takes only a few µs. */
const BACKLOG: Record<Kind, number> = { Jobs: 20_000, Messages: 100_000 };
const SHAPES: readonly Shape[] = [
  { size: 10, concurrency: 1 },
  { size: 10, concurrency: 8 },
  { size: 50, concurrency: 1 },
  { size: 50, concurrency: 4 },
  { size: 500, concurrency: 1 },
  { size: 500, concurrency: 2 },
];

async function backlog(kind: Kind, stage: Stage): Promise<BacklogSetup> {
  return { ports: await ourPorts(stage), data, count: stage.sized(BACKLOG[kind]) };
}

function sample(tallies: readonly Tally[]): Sample {
  const batchFill = tallies[0]?.batchFill;
  return { ...wholeRate(tallies), ...(batchFill !== undefined && { batchFill }) };
}

/** Another process adds the backlog first, so that the CPU times are those of the worker's part alone. */
function drain(kind: Kind, shape: Shape, isPlain: boolean): Load {
  const add = driven({ driver: `batches.add${kind}`, variant: "producer", setup: (stage) => backlog(kind, stage) });
  const setup = async (stage: Stage): Promise<BatchSetup> => ({ ...(await backlog(kind, stage)), ...shape, isPlain });
  const work = driven({ driver: `batches.drain${kind}`, variant: `${kind}, plain: ${isPlain}`, setup, sample });
  return async (stage, seconds) => {
    await add(stage, 0);
    await untilQuiet(stage.nodePids, seconds);
    const cpuBefore = cpuSecondsOf(stage.nodePids);
    return { ...(await work(stage, 0)), ...stage.nodeUsage(cpuBefore) };
  };
}

function pair(kind: Kind, shape: Shape): Contender[] {
  const { size, concurrency } = shape;
  const batched = ours(`${concurrency} × ${size} in batches`, drain(kind, shape, false));
  const options = { against: batched.name };
  return [batched, ours(`${size * concurrency} plain slots`, drain(kind, shape, true), options)];
}

function workload(name: string, kind: Kind): Workload {
  return {
    name,
    title: `draining ${figure(BACKLOG[kind])} ${kind.toLowerCase()}`,
    unit: "/s",
    details: ["batchFill", "clientMicros", "nodesMicros"],
    contenders: SHAPES.flatMap((shape) => pair(kind, shape)),
  };
}

export const batchWorkloads: readonly Workload[] = [
  workload("job-batches", "Jobs"),
  workload("message-batches", "Messages"),
];
