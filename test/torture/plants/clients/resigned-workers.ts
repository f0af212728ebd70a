/** Planted: a worker sends no more requests after two have failed in a row. */
import { Subscription } from "../../../../src/library/client/queue/subscription.ts";
import { type Patch, patch } from "../../../planted/patch.ts";

export const plant: Patch = patch(
  Subscription.prototype,
  Subscription.prototype["flush"],
  (original) =>
    function () {
      if (this["failures"] < 2) original.call(this);
    },
);
