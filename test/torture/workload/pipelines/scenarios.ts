import type { TortureClient } from "../../client.ts";
import type { Flows } from "./flows.ts";
import * as native from "./native.ts";
import {
  CUTTING,
  DEAD_LABELS,
  FINISHING,
  INTAKE,
  LABELS,
  MESSAGE_QUEUES,
  PARKED,
  PLANT,
  type ScratchQueues,
  SEWING,
} from "./places.ts";
import * as sqs from "./sqs.ts";

/** What the clients of the pipelines share. */
export interface Shared {
  readonly flows: Flows;
  readonly scratch: ScratchQueues;
  /** The run is ending: no work is added, and none fails. */
  isDraining: boolean;
}

export type Scenario = (client: TortureClient, shared: Shared) => Promise<void>;

/** Puts the items that continue these ones into the next place. @returns whether that was confirmed */
type HandOn = (client: TortureClient, from: readonly string[], shared: Shared) => Promise<boolean>;

const finish: HandOn = () => Promise.resolve(true);

/** The scenarios that move work towards its end. */
export const consumers: readonly Scenario[] = [
  station(INTAKE, publishTo(CUTTING)),
  station(CUTTING, publishTo(SEWING)),
  station(SEWING, sendEach),
  station(SEWING, (client, from, { flows }) => flows.add(client, PLANT, from.length - 1, from)),
  sqsStation(LABELS, 0.5),
  sqsStation(DEAD_LABELS, 0.1),
  station(FINISHING, finish),
  station(PARKED, finish),
  async (client, { isDraining }) => {
    for (const place of isDraining ? MESSAGE_QUEUES : [client.prng.pick(MESSAGE_QUEUES)])
      await clearDeadLetters(client, place);
  },
];

/** The scenarios that create work. */
export const producers: readonly Scenario[] = [
  feed,
  refillNative,
  refillSqs,
  (client) => sqs.moveBack(client, DEAD_LABELS),
];

async function feed(client: TortureClient): Promise<void> {
  await native.publish(client, INTAKE, 1 + client.prng.int(4));
}

/** Receives, hands the work on, and only then acks. Some messages fail, and some are forgotten until they time out. */
function station(place: string, handOn: HandOn): Scenario {
  return async (client, shared) => {
    const done: native.Taken[] = [];
    for (const taken of await native.receive(client, place)) {
      if (shared.isDraining || client.prng.chance(0.9)) done.push(taken);
      else if (client.prng.chance(0.8)) await native.nack(client, place, taken, client.prng.chance(0.5));
    }
    if (done.length === 0 || !(await handOn(client, itemsOf(done), shared))) return;
    await Promise.all(done.map((taken, i) => native.ack(client.another(i), place, taken)));
  };
}

/** @param failing the share of messages that are released, which moves those of `LABELS` to `DEAD_LABELS` */
function sqsStation(queue: string, failing: number): Scenario {
  const at = { place: LABELS, queue };
  return async (client, shared) => {
    const handle = async (own: TortureClient, taken: native.Taken): Promise<void> => {
      if (!shared.isDraining && own.prng.chance(failing)) await sqs.release(own, at, taken);
      else if (await native.publish(own, FINISHING, 1, [taken.item])) await sqs.remove(own, at, taken);
    };
    await Promise.all((await sqs.receive(client, at)).map((taken, i) => handle(client.another(i), taken)));
  };
}

/** Sends a queue's dead letters back, or moves them to another queue as an operator's script would. */
async function clearDeadLetters(client: TortureClient, place: string): Promise<void> {
  if (place === PARKED || client.prng.chance(0.3)) return native.redrive(client, place);
  const letters = await native.listDead(client, place);
  if (letters.length === 0 || !(await native.publish(client, PARKED, letters.length, itemsOf(letters)))) return;
  for (const letter of letters) await native.drop(client, place, letter);
}

/** All clients share these queues, so publishes overlap the deletions. A publish creates the queue again. */
async function refillNative(client: TortureClient, { scratch }: Shared): Promise<void> {
  const slot = client.prng.pick(["scraps", "offcuts"]);
  const place = scratch.nameOf(slot);
  if (client.prng.chance(0.3) && (await native.deleteQueue(client, place)).outcome === "unknown") scratch.abandon(slot);
  else await native.publish(client, place, 1 + client.prng.int(3));
}

/**
 * Lists the queue before deleting it. `DeleteQueue` reports no count, so only that listing can reveal an earlier loss.
 */
async function refillSqs(client: TortureClient, { scratch }: Shared): Promise<void> {
  const slot = client.prng.pick(["drafts", "samples"]);
  const place = scratch.nameOf(slot);
  if (!(await sqs.createQueue(client, place))) return;
  await sqs.checkDefaults(client, place);
  await sqs.send(client, place);
  if (!client.prng.chance(0.2) || !(await native.listAll(client, place))) return;
  if ((await sqs.deleteQueue(client, place)).outcome === "unknown") scratch.abandon(slot);
}

function publishTo(place: string): HandOn {
  return (client, from) => native.publish(client, place, from.length, from);
}

async function sendEach(client: TortureClient, from: readonly string[]): Promise<boolean> {
  const sent = await Promise.all(from.map((item, i) => sqs.send(client.another(i), LABELS, [item])));
  return !sent.includes(false);
}

function itemsOf(taken: readonly native.Taken[]): string[] {
  return taken.map(({ item }) => item);
}
