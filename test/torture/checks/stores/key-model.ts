/** The sequential specification of one key of a store, for the linearizability search (rules H1, S1). */
import type { Model } from "../../../../src/sim/checks/linearizability/model.ts";
import type { Part } from "../../../../src/sim/checks/linearizability/partition.ts";
import type { HistoryRecord, KeyAnswer, KeyCall, KeyRecord } from "../../history.ts";

interface KeyState {
  /** Undefined while the key does not exist. */
  readonly value: number | undefined;
  /** The highest version that an answer has shown. */
  readonly shown: number;
  /** Whether that is the value's version. An increment and a write with an unknown outcome show none. */
  readonly isShown: boolean;
}

export const keyModel: Model<KeyState, KeyCall, KeyAnswer> = {
  initial: { value: undefined, shown: 0, isShown: false },
  step(state, { input, output }) {
    const exists = state.value !== undefined;
    switch (input.call) {
      case "read":
        if (output?.value !== state.value) return [];
        if (!exists) return [state];
        if (state.isShown) return output?.version === state.shown ? [state] : [];
        return written(state, state.value, output?.version);
      case "set": {
        // A condition's version is from an earlier answer, so it is not that of a write which has shown none.
        const version = exists ? (state.isShown ? state.shown : undefined) : 0;
        const holds = input.if_version === undefined || input.if_version === version;
        if (output?.is_mismatch === true) return holds ? [] : [state];
        return holds ? written(state, input.value, output?.version) : [];
      }
      case "increment": {
        const sum = (state.value ?? 0) + input.by;
        return output === undefined || output.value === sum ? written(state, sum, undefined) : [];
      }
      case "delete":
        if (output !== undefined && output.existed !== exists) return [];
        return exists ? written(state, undefined, undefined) : [state];
    }
  },
  key: ({ value, shown, isShown }) => `${value} ${shown} ${isShown}`,
  observes: ({ input, output }) => input.call === "read" || output?.is_mismatch === true || output?.existed === false,
  show: ({ value, shown, isShown }) =>
    value === undefined ? "absent" : `${value}, with ${isShown ? "the version" : "a version above"} ${shown}`,
  tell: ({ input, output }) => `${JSON.stringify(input)}: ${JSON.stringify(output) ?? "unknown outcome"}`,
};

/** Versions rise. */
function written({ shown }: KeyState, value: number | undefined, version: number | undefined): KeyState[] {
  if (version === undefined) return [{ value, shown, isShown: false }];
  return version > shown ? [{ value, shown: version, isShown: true }] : [];
}

export function callsByKey(
  records: readonly HistoryRecord[],
): Map<string, Part<KeyCall, KeyAnswer, { readonly attempts: readonly KeyRecord[] }>> {
  const calls = records.filter((record) => record.type === "key");
  const operationOf = (call: KeyRecord) => ({
    input: call.input,
    output: call.output,
    invokedUs: call.from_us,
    returnedUs: call.output === undefined ? Infinity : call.to_us,
    source: { attempts: [call] },
  });
  return new Map([...Map.groupBy(calls, ({ key }) => key)].map(([key, own]) => [key, own.map(operationOf)]));
}
