/** The keys and values of the store workloads. go/stores.go makes the same ones. */
import type { Order } from "../clients/body.ts";

/** The id of a value has nine digits, so that its size is fixed: two count a caller's writes, and seven name the key. */
const FIRST_ID = 100_000_000;
const MAX_KEYS = 10_000_000;
const SERIALS = 89;

export interface KeySpace {
  readonly prefix: string;
  readonly keys: number;
  /** Every value is this one with another id. */
  readonly data: Order;
}

export interface Write {
  readonly key: string;
  readonly value: Order;
}

/** The write that fills the key of this number. */
export function firstWrite({ prefix, data }: KeySpace, number: number): Write {
  return { key: keyOf(prefix, number), value: { ...data, id: FIRST_ID + number } };
}

export function keyOf(prefix: string, number: number): string {
  return `${prefix}${MAX_KEYS + number}`;
}

/** The number of the key that a value was written to. */
export function keyNumberOf(value: Order | undefined): number | undefined {
  return value && value.id % MAX_KEYS;
}

export function randomBelow(limit: number): number {
  return Math.floor(Math.random() * limit);
}

/** Chooses random writes. No two callers share a key, so each caller's last write can be read back. */
export class RandomWrites {
  private serial = 0;
  private readonly last = new Map<number, readonly Write[]>();

  constructor(
    private readonly space: KeySpace,
    private readonly callers: number,
  ) {}

  one(caller: number): Write {
    return this.several(caller, 1)[0] as Write;
  }

  /** Each key comes from another part of the key space, because etcd refuses two writes of one key in a transaction. */
  several(caller: number, count: number): readonly Write[] {
    const { prefix, keys, data } = this.space;
    const slots = Math.floor(keys / this.callers / count);
    const writes: Write[] = [];
    for (let part = 0; part < count; part++) {
      const number = (part * slots + randomBelow(slots)) * this.callers + caller;
      const id = FIRST_ID + (1 + (this.serial++ % SERIALS)) * MAX_KEYS + number;
      writes.push({ key: keyOf(prefix, number), value: { ...data, id } });
    }
    this.last.set(caller, writes);
    return writes;
  }

  /** @throws if a caller's last write is not what the store holds */
  async verify(read: (write: Write) => Promise<Order | undefined>): Promise<void> {
    const check = async (write: Write): Promise<void> => {
      if (JSON.stringify(await read(write)) === JSON.stringify(write.value)) return;
      throw new Error(`The key ${write.key} does not hold its last write.`);
    };
    await Promise.all([...this.last.values()].flat().map(check));
  }
}
