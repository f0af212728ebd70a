/** Planted: each node counts the takes that it receives, instead of passing them to the key's home (rule C9). */
import { RateHost } from "../../../src/node/engine/cache/rate-host.ts";
import { patch } from "../../planted/patch.ts";

patch(
  RateHost.prototype,
  RateHost.prototype.request,
  () =>
    function (request) {
      return this["decide"](request) ?? "unreachable";
    },
).apply();
