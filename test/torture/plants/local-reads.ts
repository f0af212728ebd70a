/** Planted: reads use the local state without a read barrier (rule R4). */
import { ReadBarriers } from "../../../src/node/engine/consensus/read-barriers.ts";
import { patch } from "../../planted/patch.ts";

const ALREADY_APPLIED_INDEX = 1;

patch(ReadBarriers.prototype, ReadBarriers.prototype.add, () => (_nowMs, done) => done(ALREADY_APPLIED_INDEX)).apply();
