/** Planted: a pusher does not see `Retry-After`. */
import type { Endpoints } from "../../../src/node/server/features/push/endpoints.ts";
import { Pusher } from "../../../src/node/server/features/push/pusher.ts";
import { patch } from "../../planted/patch.ts";

const changed = new WeakSet<Endpoints>();

patch(
  Pusher.prototype,
  Pusher.prototype.wake,
  (original) =>
    function () {
      const { endpoints } = this["deps"];
      if (!changed.has(endpoints)) hideRetryAfter(endpoints);
      original.call(this);
    },
).apply();

function hideRetryAfter(endpoints: Endpoints): void {
  changed.add(endpoints);
  const post = endpoints.post.bind(endpoints);
  endpoints.post = async (request) => {
    const reply = await post(request);
    return "why" in reply
      ? reply
      : { ...reply, header: (name) => (name === "retry-after" ? undefined : reply.header(name)) };
  };
}
