/** Planted: a node changes a value without recalling the near caches' copies (rule C8). */
import { TrackingTable } from "../../../src/core/cache/tracking-table.ts";
import { patch } from "../../planted/patch.ts";

patch(TrackingTable.prototype, TrackingTable.prototype.track, () => () => true).apply();
