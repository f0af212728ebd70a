import type { Model, ModelOperation } from "./model.ts";

/** A fencing token offered to one resource. */
export type FenceInput = number;
/** The highest token so far. The offer was accepted if this equals the offered token. */
export type FenceOutput = number;

/** A fence is a max-register (rule L3). */
export const fenceModel: Model<number, FenceInput, FenceOutput> = {
  initial: -1,
  step(highest, { input, output }) {
    const next = Math.max(highest, input);
    return output === undefined || output === next ? [next] : [];
  },
  key: String,
  observes: () => true,
  show: (highest) => (highest < 0 ? "nothing offered" : `highest ${highest}`),
  tell: ({ input, output }: ModelOperation<FenceInput, FenceOutput>) =>
    `offers ${input}: ${output ?? "unknown outcome"}`,
};
