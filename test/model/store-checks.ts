/** The configurations of the stores' model, and the planted faults that it must find. */
import { type Patch, withPatches } from "../planted/patch.ts";
import {
  dropIdleMarks,
  forgetHandled,
  ignoreInReceipts,
  reverseDeliveries,
  settleWholeLanes,
  shareOneMark,
} from "../planted/store-faults.ts";
import { type Exploration, explore } from "./explore.ts";
import { StoreModel, type StoreModelOptions } from "./store-model.ts";

type Options = Partial<StoreModelOptions>;

interface StoreModelPlant {
  readonly rules: readonly string[];
  /** The name of the check that must find it. */
  readonly promise: string;
  readonly patches: readonly Patch[];
  readonly options: Options;
}

const NOTHING: StoreModelOptions = { messages: 0, deliveries: 0, consumers: [], commits: 0, targets: [], restores: 0 };

const acks: Options = { messages: 2, deliveries: 3, consumers: ["worker", "webhook", "receive"] };
const restoredAcks: Options = { messages: 1, deliveries: 3, consumers: ["worker", "receive"], restores: 1 };
const oneLane: Options = { commits: 3, targets: ["far"] };
const twoLanes: Options = { commits: 3, targets: ["far", "other"] };

/** By description. */
export const storeConfigurations: Readonly<Record<string, Options>> = {
  "stores: acks by workers, webhooks and receives": acks,
  "stores: acks and a restore": restoredAcks,
  "stores: two targets in another shard": twoLanes,
  "stores: a target in each shard": { commits: 3, targets: ["near", "far"] },
  "stores: effects and a restore": { commits: 2, targets: ["far"], restores: 1 },
  "stores: acks with effects": { messages: 2, deliveries: 2, consumers: ["worker"], targets: ["far"] },
  "stores: acks with effects and a restore": {
    messages: 1,
    deliveries: 2,
    consumers: ["worker"],
    targets: ["far"],
    restores: 1,
  },
};

export const storeModelPlants: Readonly<Record<string, StoreModelPlant>> = {
  "double-commit": {
    rules: ["S3"],
    promise: "S3 at most one transaction acks a message",
    patches: [forgetHandled],
    options: acks,
  },
  "commit-of-any-attempt": {
    rules: ["S3"],
    promise: "S3 a transaction acks only during the delivery",
    patches: [ignoreInReceipts("attempt", "nonce")],
    options: acks,
  },
  // An attempt's number repeats only after a restore.
  "commit-from-before-a-restore": {
    rules: ["S3", "U2"],
    promise: "S3 a transaction acks only during the delivery",
    patches: [ignoreInReceipts("nonce")],
    options: restoredAcks,
  },
  "lost-effect": {
    rules: ["S4"],
    promise: "S4 a committed effect is never lost",
    patches: [settleWholeLanes],
    options: oneLane,
  },
  "one-mark-for-all-lanes": {
    rules: ["S4"],
    promise: "S4 a committed effect is never lost",
    patches: [shareOneMark],
    options: twoLanes,
  },
  "mark-ends-with-its-lane": {
    rules: ["S4"],
    promise: "S4 an effect enters its target once",
    patches: [dropIdleMarks],
    options: { commits: 2, targets: ["near"] },
  },
  "newest-effect-first": {
    rules: ["S4"],
    promise: "S4 effects enter in commit order",
    patches: [reverseDeliveries],
    options: oneLane,
  },
};

export function exploreStores(options: Options, maxStates: number, patches: readonly Patch[] = []): Exploration {
  return withPatches(patches, () => explore(new StoreModel({ ...NOTHING, ...options }), maxStates));
}
