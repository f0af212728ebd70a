import type { Proposal } from "../../src/node/engine/consensus/ingress.ts";
import { GroupReplica } from "../../src/node/engine/consensus/replica.ts";
import { type Patch, patch } from "./patch.ts";

/** Proposals between an original and its copy: enough for the client to be answered or its node to restart. */
const LATE = 20;

/** Makes leaders occasionally accept an old proposal again, as if the network had delivered a late duplicate. */
export function lateCopies(): Patch {
  return patch(GroupReplica.prototype, GroupReplica.prototype.propose, (original) => {
    const taken: Proposal[] = [];
    return function propose(proposal) {
      const end = original.call(this, proposal);
      if (end === "accepted") taken.push(proposal);
      const late = taken.length > LATE ? taken.shift() : undefined;
      if (late !== undefined && late.sequence % 3 === 0) original.call(this, late);
      return end;
    };
  });
}
