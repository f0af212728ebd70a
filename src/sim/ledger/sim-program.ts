import { Hash } from "../../core/kernel/hash.ts";
import type { LedgerProgram } from "../../core/ledger/ledger.ts";

/** Each result depends on all earlier operations, so a diverged replica is detected at the next entry. */
export function simProgram(): LedgerProgram {
  const hash = new Hash();
  return {
    apply(operation, { sequence, timeMs }) {
      hash.integer(sequence).integer(timeMs);
      for (const byte of operation) hash.integer(byte);
      const result = new Uint8Array(8);
      new DataView(result.buffer).setFloat64(0, hash.finish());
      return result;
    },
  };
}
