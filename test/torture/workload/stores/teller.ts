import type { Prng } from "../../../../src/core/kernel/prng.ts";
import type { Cluster, Job, Worker } from "../../../../src/library/client/index.ts";
import { clientError } from "../service.ts";
import { APPLIED, BANK, EVENTS, RECEIPTS, STATEMENTS, transferOf } from "./plan.ts";

/** Shorter than many faults, so that a paused teller loses its deliveries. */
const VISIBILITY_MS = 1_500;
const LATE_MS = 100;
const LINGER_MS = 300;
/** Each delivery draws one of these lots, which decides how its handler behaves. */
const LOTS = 50;
const LINGERING_LOTS = 10;

export interface TellerOptions {
  readonly prng: Prng;
  readonly concurrency: number;
  readonly onCommitted: (number: number, version: number) => void;
}

/** Starts a worker that applies transfers. Now and then its handler misbehaves in a way that must not apply one twice. */
export function startTeller(cluster: Cluster, { prng, concurrency, onCommitted }: TellerOptions): Worker {
  const commit = async (number: number, delivery: Job, isCompared = false): Promise<void> =>
    onCommitted(number, await commitTransfer(cluster, number, delivery, isCompared));
  const handle = async (number: number, delivery: Job): Promise<void> => {
    const lot = prng.int(LOTS);
    if (lot === 0) {
      // This commit races with the nack, and with the message's next delivery.
      void Bun.sleep(prng.int(2) * prng.next() * LATE_MS).then(() => commit(number, delivery).catch(clientError));
      throw new Error("The handler has failed before its commit.");
    }
    await commit(number, delivery, prng.chance(0.1));
    // Faults must also strike between a commit and the end of its delivery.
    if (lot < LINGERING_LOTS) await Bun.sleep(prng.next() * LINGER_MS);
    if (lot === 1) throw new Error("The handler has failed after its commit.");
    if (lot === 2) await commit(number, delivery);
  };
  return cluster.queue<number>(BANK).work(handle, { concurrency, visibilityMs: VISIBILITY_MS, onError() {} });
}

/**
 * @param isCompared reads the accounts and sets them with conditions, instead of incrementing them
 * @returns the transaction's version
 */
async function commitTransfer(cluster: Cluster, number: number, delivery: Job, isCompared: boolean): Promise<number> {
  const { from, to, amount, effects } = transferOf(number);
  const store = cluster.store<number>(BANK);
  const transaction = store.transaction().ack(delivery).increment(`${APPLIED}${number}`, 1);
  if (isCompared) {
    const [payer, payee] = await store.readMany([from, to]);
    transaction.set(from, payer!.value - amount, { ifVersion: payer!.version });
    transaction.set(to, payee!.value + amount, { ifVersion: payee!.version });
  } else transaction.increment(from, -amount).increment(to, amount);
  transaction.publish(cluster.queue(RECEIPTS), number);
  if (effects.includes("event")) transaction.publish(cluster.topic(EVENTS), number);
  if (effects.includes("job")) transaction.add(cluster.jobQueue(STATEMENTS), "statement", number);
  return Number((await transaction.commit()).version);
}
