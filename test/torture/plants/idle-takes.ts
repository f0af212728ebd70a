/** Planted: a pusher gives a message back unsent on its second to fourth attempt. */
import { Pusher } from "../../../src/node/server/features/push/pusher.ts";
import { patch } from "../../planted/patch.ts";

patch(
  Pusher.prototype,
  Pusher.prototype["send"],
  (original) =>
    async function (taken, startByMs) {
      if (taken.attempt < 2 || taken.attempt > 4) await original.call(this, taken, startByMs);
      else this["returns"].push(taken);
    },
).apply();
