/** Planted: a leader commits entries without replicating them. */
import { Followers } from "../../../src/core/raft/followers.ts";
import { patch } from "../../planted/patch.ts";

patch(Followers.prototype, Followers.prototype.reached, () => (own) => own).apply();
