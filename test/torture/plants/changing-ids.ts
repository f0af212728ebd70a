/** Planted: each attempt of a pushed message has another id. */
import { RequestBuilder } from "../../../src/node/server/features/push/request.ts";
import { patch } from "../../planted/patch.ts";

patch(
  RequestBuilder.prototype,
  RequestBuilder.prototype.build,
  (original) =>
    function (id, taken, ...rest) {
      return original.call(this, `${id}-${taken.attempt}`, taken, ...rest);
    },
).apply();
