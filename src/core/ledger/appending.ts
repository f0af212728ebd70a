import type { LedgerProgram } from "./ledger.ts";
import { encodeUtf8 } from "../kernel/utf8.ts";

/**
 * The append-only program: its result for each entry is the entry's position and time. The program accepts any bytes.
 * Honest nodes admit only JSON objects, and anything that a Byzantine node submits is attributed to that node.
 */
export const appendProgram: LedgerProgram = {
  apply: (_operation, { sequence, timeMs }) => encodeUtf8(`{"appended":${sequence},"time_ms":${timeMs}}`),
};
