import { deleteKey, getKey, incrementKey, listKeys, readChanges, readKeys, setKey } from "../src/api/stores/keys.ts";
import { commitBatch, commitTransaction } from "../src/api/stores/transactions.ts";
import { deleteStore, listStores, storeStatistics } from "../src/api/stores/views.ts";
import type { Front } from "./http/exchange.ts";
import { type Route, route } from "./http/route.ts";
import { type Router, routerOf } from "./http/router.ts";

export const storeRoutes: readonly Route[] = [
  route("GET", "/store/:name/keys/:key", getKey, ["store", "key"]),
  route("PUT", "/store/:name/keys/:key", setKey, ["store", "key"]),
  route("DELETE", "/store/:name/keys/:key", deleteKey, ["store", "key"]),
  route("POST", "/store/:name/keys/:key/increment", incrementKey, ["store", "key"]),
  route("POST", "/store/:name/read", readKeys, ["store"]),
  route("POST", "/store/:name/transaction", commitTransaction, ["store"]),
  route("POST", "/store/:name/batch", commitBatch, ["store"]),
  route("GET", "/store/:name/keys", listKeys, ["store"]),
  route("GET", "/store/:name/changes", readChanges, ["store"]),
  route("GET", "/store/:name/stats", storeStatistics, ["store"]),
  route("DELETE", "/store/:name", deleteStore, ["store"]),
  route("GET", "/stores", listStores),
];

export function storeRouter(front: Front): Router {
  return routerOf(front, storeRoutes);
}
