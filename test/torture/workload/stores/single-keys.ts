import { type Cluster, MufakatError } from "../../../../src/library/client/index.ts";
import type { KeyAnswer, KeyCall, KeyRecord } from "../../history.ts";
import { clientError, type Programs, type ServiceContext } from "../service.ts";
import { BANK } from "./plan.ts";

const THINK_MS = 250;
/** After this many calls, all clients move to new keys. Calls with unknown outcomes would make the search ever wider. */
const CALLS_PER_KEYS = 200;
/** The values of two sets differ by more than the increments between them. */
const VALUE_STEP = 1_000;

type OpenCall = Omit<KeyRecord, "n" | "output" | "to_us">;

interface KeyClient {
  readonly readChance: number;
  /** Their concurrent calls share requests. */
  readonly callers: number;
  /** Keeps the client on one node. */
  readonly onlyUrl?: string | undefined;
}

/** Clients that read and write a few keys of the bank's store, for the linearizability search. */
export class SingleKeys {
  private calls = 0;

  constructor(private readonly context: ServiceContext) {}

  start(programs: Programs, name: string, { readChance, callers, onlyUrl }: KeyClient): void {
    const { history, prng } = this.context;
    const open = new Set<OpenCall>();
    const end = (call: OpenCall, result?: KeyAnswer | MufakatError): void => {
      open.delete(call);
      const isFailed = result === undefined || result instanceof MufakatError;
      const isVoid = call.input.call === "read" || (result instanceof MufakatError && result.outcome === "definite");
      if (isFailed && isVoid) return;
      history.add<KeyRecord>({ ...call, ...(!isFailed && { output: result }), to_us: history.nowUs() });
    };
    const caller = async (cluster: Cluster): Promise<void> => {
      const versions = new Map<string, number>();
      while (!programs.isStopping) {
        const key = `key:${Math.floor(this.calls++ / CALLS_PER_KEYS)}${prng.pick(["a", "b"])}`;
        const input = prng.chance(readChance) ? ({ call: "read" } as const) : this.drawWrite(versions.get(key) ?? 0);
        const call = { type: "key", key, input, from_us: history.nowUs() } as const;
        open.add(call);
        const result = await send(cluster, key, input).catch(asAnswer);
        end(call, result);
        if (!(result instanceof MufakatError)) versions.set(key, result.version ?? 0);
        await Bun.sleep(prng.next() * THINK_MS);
      }
    };
    const main = async (cluster: Cluster): Promise<void> => {
      // These were open when the program was killed.
      for (const call of open) end(call);
      await Promise.all(Array.from({ length: callers }, () => caller(cluster)));
    };
    programs.start(name, main, onlyUrl);
  }

  private drawWrite(if_version: number): KeyCall {
    const { prng } = this.context;
    const value = this.calls * VALUE_STEP;
    return prng.pick<KeyCall>([
      { call: "set", value },
      { call: "set", value, if_version },
      { call: "set", value, if_version },
      { call: "increment", by: 1 + prng.int(4) },
      { call: "delete" },
    ]);
  }
}

async function send(cluster: Cluster, key: string, input: KeyCall): Promise<KeyAnswer> {
  const store = cluster.store<number>(BANK);
  switch (input.call) {
    case "read": {
      const entry = await store.read(key);
      return entry === undefined ? {} : { value: entry.value, version: Number(entry.version) };
    }
    case "set": {
      const ifVersion = input.if_version === 0 ? "none" : input.if_version?.toString();
      return {
        version: Number((await store.set(key, input.value, ifVersion === undefined ? {} : { ifVersion })).version),
      };
    }
    case "increment":
      return { value: await store.increment(key, input.by) };
    case "delete":
      return { existed: await store.delete(key) };
  }
}

function asAnswer(error: unknown): KeyAnswer | MufakatError {
  const failure = clientError(error);
  return failure.code === "version_mismatch" ? { is_mismatch: true } : failure;
}
