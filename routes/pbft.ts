import type { Hono } from "hono";
import {
  ledgerStatus,
  listBatches,
  listEntries,
  listEvidence,
  proveEntry,
  readEntry,
  simulateByzantine,
  submitEntry,
} from "../src/api/ledger/operations.ts";
import { type EndpointTools, type HttpEnv, serve } from "./http/endpoint.ts";

/** Covers waiting for a quorum and then for the result, even across a view change. */
const SUBMIT_MS = 20_000;

export function pbftRoutes(api: Hono<HttpEnv>, tools: EndpointTools): void {
  const keepsJson = true;
  serve(api, tools, "POST", "/pbft/request", submitEntry, {
    body: { whole: "operation" },
    keepsJson,
    waitMs: () => SUBMIT_MS,
  });
  serve(api, tools, "GET", "/pbft/log", listEntries, { keepsJson });
  serve(api, tools, "GET", "/pbft/log/:sequence", readEntry, { segment: "sequence", keepsJson });
  serve(api, tools, "GET", "/pbft/batches", listBatches);
  serve(api, tools, "GET", "/pbft/proof/:sequence", proveEntry, { segment: "sequence" });
  serve(api, tools, "GET", "/pbft/status", ledgerStatus);
  serve(api, tools, "GET", "/pbft/evidence", listEvidence);
  serve(api, tools, "POST", "/pbft/simulate-byzantine", simulateByzantine);
}
