import { deleteKey, getKey, incrementKey, listKeys, readChanges, readKeys, setKey } from "../src/api/stores/keys.ts";
import { commitBatch, commitTransaction } from "../src/api/stores/transactions.ts";
import { deleteStore, listStores, storeStatistics } from "../src/api/stores/views.ts";
import type { Front } from "./http/exchange.ts";
import { badHeader } from "./http/input.ts";
import { type Route, route } from "./http/route.ts";
import { type Router, routerOf } from "./http/router.ts";

/** A write that ignored a conditional header would overwrite what its sender wanted to protect (RFC 9110 §13.1). */
function refuseConditions(_input: unknown, headers: Headers): void {
  const given = ["If-Match", "If-None-Match"].find((name) => headers.has(name));
  if (given === undefined) return;
  throw badHeader(
    given,
    "is not supported by stores: send if_version with the key's version, or with none for a new key.",
  );
}

const write = { headers: { known: {}, read: refuseConditions } };

export const storeRoutes: readonly Route[] = [
  route("GET", "/store/:name/keys/:key", getKey, ["store", "key"]),
  route("PUT", "/store/:name/keys/:key", setKey, ["store", "key"], write),
  route("DELETE", "/store/:name/keys/:key", deleteKey, ["store", "key"], write),
  route("POST", "/store/:name/keys/:key/increment", incrementKey, ["store", "key"], write),
  route("POST", "/store/:name/read", readKeys, ["store"]),
  route("POST", "/store/:name/transaction", commitTransaction, ["store"], write),
  route("POST", "/store/:name/batch", commitBatch, ["store"], write),
  route("GET", "/store/:name/keys", listKeys, ["store"]),
  route("GET", "/store/:name/changes", readChanges, ["store"]),
  route("GET", "/store/:name/stats", storeStatistics, ["store"]),
  route("DELETE", "/store/:name", deleteStore, ["store"], write),
  route("GET", "/stores", listStores),
];

export function storeRouter(front: Front): Router {
  return routerOf(front, storeRoutes);
}
