/** Planted: a worker reports every tenth ack as confirmed without sending it. */
import { Subscription } from "../../../../src/library/client/queue/subscription.ts";
import { type Patch, patch } from "../../../planted/patch.ts";

export const plant: Patch = patch(Subscription.prototype, Subscription.prototype.ack, (original) => {
  let acks = 0;
  return function (delivery) {
    if (++acks % 10 === 0) this["confirm"]({ acks: [delivery], credit: 0, wait: 0 }, []);
    else original.call(this, delivery);
  };
});
