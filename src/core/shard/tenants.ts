import { jobTenant } from "../jobs/tenant.ts";
import { assert } from "../kernel/assert.ts";
import type { VariantValue } from "../machine/variants.ts";
import { queueTenant } from "../queue/tenant.ts";
import { storeTenant } from "../stores/tenant.ts";
import type { Tenant } from "../tenant/tenant.ts";
import { topicTenant } from "../topics/tenant.ts";
import type { ShardState } from "./state.ts";

/**
 * The tenants of a shard, by the name of their state in `ShardState.tables`. Their order is part of the snapshot's
 * format and of the state hash, so add a new one at the end.
 */
const byName = {
  queues: queueTenant,
  jobs: jobTenant,
  topics: topicTenant,
  stores: storeTenant,
};

export type TenantName = keyof typeof byName;
export type Tables = { readonly [Name in TenantName]: ReturnType<(typeof byName)[Name]["open"]> };

type Kind = "commands" | "results" | "keptResults" | "queries" | "answers";
/** The values of one kind that the tenants declare. */
export type TenantValue<Of extends Kind> = VariantValue<(typeof byName)[TenantName][Of][number]>;

export const tenants: readonly Tenant<ShardState>[] = Object.values(byName);
export const tenantNames = Object.keys(byName) as readonly TenantName[];

export function openTables(shard: ShardState): Tables {
  return Object.fromEntries(tenantNames.map((name) => [name, byName[name].open(shard)])) as Tables;
}

/** Maps each type of these kinds to the tenant that declares it. The shard's own types are missing. */
export function ownersOf(...kinds: readonly Kind[]): ReadonlyMap<string, Tenant<ShardState>> {
  const owners = new Map<string, Tenant<ShardState>>();
  for (const tenant of tenants) {
    for (const { type } of kinds.flatMap((kind) => tenant[kind])) {
      assert((owners.get(type) ?? tenant) === tenant, `two tenants declare ${type}`);
      owners.set(type, tenant);
    }
  }
  return owners;
}
