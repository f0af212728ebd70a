/** Locks, messages and the ledger through mufakat's built package. */
import { setTimeout as sleep } from "node:timers/promises";
import { type Cluster, connect, type ConnectOptions, type Ledger } from "mufakat";
import { checkBody } from "../clients/body.ts";
import { loop } from "../clients/closed-loop.ts";
import { Credits } from "../clients/credits.ts";
import { loopbackUrl } from "../servers/loopback.ts";
import { type LedgerSetup, type LockSetup, type MessageSetup, openClients, type Run } from "./setups.ts";

/** With a named transport, a client that gets no WebSocket fails instead of falling back to HTTP. */
export function connectTo(ports: readonly number[], options: ConnectOptions = {}): Cluster {
  return connect(ports.map(loopbackUrl), { ...options, transport: "connection" });
}

export function hasRested(client: Cluster): boolean {
  return (client.nearCacheStats()?.slowPeriods ?? 0) > 0;
}

export async function locks({ ports, clients, callers, holdMs }: LockSetup): Promise<Run> {
  const clientOf = await openClients(clients, () => connectTo(ports));
  const prefix = holdMs === undefined ? `bench-${process.pid}` : "shared";
  const options = { ttlMs: 60_000, waitMs: holdMs === undefined ? 0 : 60_000 };
  return (seconds) =>
    loop(callers, seconds, async (caller) => {
      const lock = await clientOf(caller).lock(`${prefix}-${caller}`, options);
      if (holdMs !== undefined) await sleep(holdMs);
      await lock.release();
    });
}

/** Publishes to a worker. A pass ends when the cluster has confirmed the acks, as it does for BullMQ. */
export async function messages({ ports, clients, callers, queue, data, batch }: MessageSetup): Promise<Run> {
  const queueOf = await openClients(clients, () => connectTo(ports).queue(queue));
  const bodies = Array.from({ length: batch }, () => ({ data }));
  const completed = new Credits();
  // The worker has its own connection, as those of BullMQ and NATS do.
  connectTo(ports)
    .queue(queue)
    .work((received) => checkBody(received, data), {
      concurrency: callers * batch,
      onCompleted: () => completed.give(),
    });
  return (seconds) =>
    loop(callers, seconds, async (caller) => {
      await (batch === 1 ? queueOf(caller).publish(data) : queueOf(caller).publishBatch(bodies));
      await completed.take(batch);
    });
}

/** Each entry returns its receipt. The client does not verify it, since that of CometBFT verifies nothing either. */
export function entries(setup: LedgerSetup): Run {
  return submitting(setup, (ledger, entry) => ledger.submit(entry));
}

/** Like the driver of CometBFT, this one gets no proof. */
export function uncertifiedEntries(setup: LedgerSetup): Run {
  return submitting(setup, (ledger, entry) => ledger.submit(entry, { certificate: false }));
}

function submitting(
  { ports, callers, data }: LedgerSetup,
  submit: (ledger: Ledger, entry: object) => Promise<unknown>,
): Run {
  // On a busy machine, thousands of outstanding entries can wait longer than the default allows.
  const { ledger } = connectTo(ports, { timeoutMs: 120_000 });
  let id = data.id;
  return (seconds) => loop(callers, seconds, () => submit(ledger, { ...data, id: id++ }));
}
