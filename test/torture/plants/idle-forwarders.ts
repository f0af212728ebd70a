/** Planted: a new leader does not take over the subscriptions of its shard until their topic has a further event. */
import { Forwarder } from "../../../src/node/server/features/topics/forwarder.ts";

Forwarder.prototype.tick = () => {};
