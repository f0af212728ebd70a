/** Planted: a client takes a missing stamp for a tag that was never invalidated (rule C10). */
import { Cells } from "../../../../src/library/client/namespace/cells.ts";
import { type Patch, patch } from "../../../planted/patch.ts";

const NEVER = { text: '{"state":"stamped","at":"0"}', version: "0", expiresInMs: undefined };

export const plant: Patch = patch(
  Cells.prototype,
  Cells.prototype.read,
  (original) =>
    async function (keys, budget) {
      const cells = await original.call(this, keys, budget);
      return cells.map((cell, at) => cell ?? (keys[at]?.includes(":~tag:") ? NEVER : undefined));
    },
);
