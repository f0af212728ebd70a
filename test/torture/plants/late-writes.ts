/** Planted: a node applies a write however long it has waited (rule Q5). */
import { Absences } from "../../../src/server/dispatch/absences.ts";
import { patch } from "../../planted/patch.ts";

patch(Absences.prototype, Absences.prototype.isLate, () => () => false).apply();
patch(Absences.prototype, Absences.prototype["resumed"], () => () => {}).apply();
