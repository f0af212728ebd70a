/** Planted: a client that closes leaks a descriptor for each node. */
import { createServer } from "node:net";
import { Nodes } from "../../../../src/library/client/nodes.ts";
import { type Patch, patch } from "../../../planted/patch.ts";

export const plant: Patch = patch(
  Nodes.prototype,
  Nodes.prototype.close,
  (original) =>
    function () {
      for (const _ of this["nodes"]) createServer().listen(0, "127.0.0.1");
      original.call(this);
    },
);
