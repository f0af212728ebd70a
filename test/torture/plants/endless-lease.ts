/** Planted: a cache node serves local reads after its lease has expired (rules C2, C3). */
import { Lease } from "../../../src/core/cache/lease.ts";
import { patch } from "../../planted/patch.ts";

patch(Lease.prototype, Lease.prototype.isAlive, () => () => true).apply();
patch(Lease.prototype, Lease.prototype.isAliveBy, () => () => true).apply();
