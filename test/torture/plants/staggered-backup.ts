/** Planted: a backup takes the groups' snapshots one after another, without a common moment (rule M3). */
import { HeldGroups } from "../../../src/node/server/features/backup/held-groups.ts";
import { patch } from "../../planted/patch.ts";

patch(
  HeldGroups.prototype,
  HeldGroups.prototype["tryConsistentSnapshot"],
  () => HeldGroups.prototype["places"],
).apply();
