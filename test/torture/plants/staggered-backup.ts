/**
 * Planted: a backup takes the groups' snapshots one after another, without a common moment (rule M3). It needs a node
 * that replicates every group, because each new moment ends the previous one on the other nodes.
 */
import { type HeldGroup, HeldGroups } from "../../../src/node/server/features/backup/held-groups.ts";
import { patch } from "../../planted/patch.ts";

patch(
  HeldGroups.prototype,
  HeldGroups.prototype["snapshots"],
  (snapshots) =>
    async function (this: HeldGroups, { places }) {
      const held: HeldGroup[] = [];
      for (const place of places)
        held.push(...(await snapshots.call(this, { ...(await this["findMoment"]()), places: [place] })));
      return held;
    },
).apply();
