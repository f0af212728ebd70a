/** Planted: a node changes a value without recalling the near caches' copies (rule C8). */
import { Loans } from "../../../src/core/cache/loans.ts";
import { patch } from "../../planted/patch.ts";

patch(Loans.prototype, Loans.prototype.lend, () => () => true).apply();
