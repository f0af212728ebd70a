/** What the JavaScript drivers of the table of interfaces share. `calls.py` has the same operations in Python. */
import { loop } from "../clients/closed-loop.ts";
import type { CallSetup, OperationName, Run } from "./setups.ts";

export const TTL_SECONDS = 60;
/** No caller waits for a permit, and no key reaches its rate. */
export const PERMITS = 64;
export const RATE = 1_000_000;

/** @param key the caller's own lock or key. @throws unless the reply confirms the operation */
export type Step<Client> = (client: Client, setup: CallSetup, key: string, caller: number) => Promise<unknown>;

export interface Library<Client> {
  readonly open: (setup: CallSetup) => Client;
  readonly close: (client: Client) => unknown;
  readonly steps: Partial<Record<OperationName, Step<Client>>>;
}

/** A driver that keeps its client for all turns, except that a function opens and closes one for each step. */
export function driverOf<Client>({ open, close, steps }: Library<Client>): (setup: CallSetup) => Run {
  const kept = new Map<string, Client>();
  return (setup) => {
    const { operation, via, name, callers, backlog } = setup;
    const step = steps[operation];
    if (step === undefined) throw new Error(`This driver has no operation "${operation}".`);
    const call = async (caller: number): Promise<void> => {
      const client = via === "function" ? open(setup) : kept.getOrInsertComputed(name, () => open(setup));
      await step(client, setup, `${name}-${caller}`, caller);
      if (via === "function") await close(client);
    };
    return (seconds) => loop(backlog === undefined ? callers : 1, seconds, call);
  };
}

export function confirm(isConfirmed: boolean, reply: unknown): void {
  if (!isConfirmed)
    throw new Error(`The reply does not confirm the operation: ${JSON.stringify(reply)?.slice(0, 300)}`);
}

/** A ledger stores equal entries once, so each differs from all others. */
export function newEntry({ data }: CallSetup): object {
  return { ...data, id: crypto.randomUUID() };
}
