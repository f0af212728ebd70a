// Generated from src/api/ by `npm run openapi`. Do not edit.
import type { RawJson } from "../json.ts";
import type { Route } from "../transport.ts";

type Certificate = {
  sequence: number;
  node: string;
  bundle: number;
  client?: string;
  public_key?: string;
  signature?: string;
  timestamp: number;
  operation: { text: string } | { hex: string };
  result: { text: string } | { hex: string };
  time_ms: number;
  in_bundle: MerklePlace;
  in_batch: MerklePlace;
  in_results: MerklePlace;
  in_history: MerklePlace;
  commit: CommitProof;
  executed: ExecutionProof;
  changes?: readonly EntryProof[];
};

type EntryProof = {
  sequence: number;
  node: string;
  bundle: number;
  client?: string;
  public_key?: string;
  signature?: string;
  timestamp: number;
  operation: { text: string } | { hex: string };
  result: { text: string } | { hex: string };
  time_ms: number;
  in_bundle: MerklePlace;
  in_batch: MerklePlace;
  in_results: MerklePlace;
  in_history: MerklePlace;
  commit: CommitProof;
  executed: ExecutionProof;
};

type MerklePlace = { index: number; size: number; path: readonly string[] };

type CommitProof = {
  view: number;
  batch: number;
  digest: string;
  signatures: readonly { node: string; signature: string }[];
};

type ExecutionProof = {
  batch: number;
  digest: string;
  result_root: string;
  chain_hash: string;
  signatures: readonly { node: string; signature: string }[];
};

type Vote = {
  type: "prePrepare" | "prepare" | "commit";
  view: number;
  batch: number;
  digest: string;
  signature: string;
};

export interface LedgerOperations {
  /** Append any JSON object to the ledger. */
  "ledger.submit": {
    input: {
      operation: unknown;
      client?: string | undefined;
      timestamp?: number | undefined;
      public_key?: string | undefined;
      signature?: string | undefined;
      certificate?: boolean | undefined;
    };
    output: {
      status: "executed";
      sequence: number;
      view: number;
      digest: string;
      result: RawJson;
      certificate?: Certificate;
    };
  };
  /** List ledger entries in order. */
  "ledger.entries": {
    input: { from?: number | undefined; limit?: number | undefined };
    output: {
      entries: readonly {
        sequence: number;
        batch: number;
        node: string;
        time_ms: number;
        client?: string;
        public_key?: string;
        signature?: string;
        timestamp: number;
        operation: RawJson;
        result: RawJson;
      }[];
      last: number;
      next?: number;
    };
  };
  /** Get a ledger entry with its certificate. */
  "ledger.entry": {
    input: { sequence: number };
    output: {
      sequence: number;
      view: number;
      digest: string;
      result: RawJson;
      certificate: Certificate;
      operation: RawJson;
    };
  };
  /** List complete batches with their proofs, for verifying the whole ledger. */
  "ledger.batches": {
    input: { from?: number | undefined; limit?: number | undefined; ledger?: string | undefined };
    output: {
      batches: readonly {
        batch: number;
        time_ms: number;
        commit: CommitProof;
        bundles: readonly {
          node: string;
          number: number;
          signature: string;
          requests: readonly {
            client?: string;
            public_key?: string;
            signature?: string;
            timestamp: number;
            operation: { text: string } | { hex: string };
          }[];
        }[];
        results: readonly {
          sequence: number;
          bundle: number;
          request: number;
          result: { text: string } | { hex: string };
        }[];
        executed?: ExecutionProof;
      }[];
      last: number;
      next?: number;
    };
  };
  /** Prove an entry against the newest stable checkpoint, which covers all earlier entries. */
  "ledger.proof": {
    input: { sequence: number };
    output: { sequence: number; checkpoint: number | null; certificate: Certificate };
  };
  /** Get this node's view of the ledger and its validators. */
  "ledger.status": {
    input: Record<string, never>;
    output: {
      node_id: string;
      view: number;
      sequence: number;
      primary: string;
      is_primary: boolean;
      f: number;
      quorum_size: number;
      last_executed: number;
      executed_count: number;
      byzantine_nodes: readonly string[];
      suspicious_nodes: Record<string, number>;
      suspicions: Record<string, Record<string, number>>;
      validators: readonly string[];
      reachable: number;
      tolerated_silent: number;
      changing_view: boolean;
      batch: number;
      checkpoint: number;
      signs: boolean;
      cluster_id: string;
      notices: readonly string[];
    };
  };
  /** Get the present validators, with the proofs of the changes since the genesis. */
  "ledger.validators": {
    input: Record<string, never>;
    output: {
      cluster_id: string;
      validator_set: number;
      validators: readonly { node: string; public_key: string }[];
      changes?: readonly EntryProof[];
    };
  };
  /** Replace the validators by a set that the operator's key has signed. */
  "ledger.changeValidators": {
    input: {
      replaces_validator_set: number;
      validators: readonly { node: string; public_key: string }[];
      timestamp: number;
      signature: string;
    };
    output: { status: "changed"; validator_set: number; sequence: number };
  };
  /** List independently verifiable evidence against faulty validators. */
  "ledger.evidence": {
    input: Record<string, never>;
    output: {
      cluster_id: string;
      evidence: readonly { node: string; first: Vote; second: Vote; validator_set?: number }[];
      changes?: readonly EntryProof[];
    };
  };
  /** Make a node misbehave in the ledger protocol, to see how the other nodes react. */
  "ledger.misbehave": {
    input: { behavior_type?: string | undefined; node_id?: string | undefined };
    output: { status: "simulated" | "honest"; node_id: string; behavior_type: string };
  };
}

export const ledgerRoutes: Record<keyof LedgerOperations, Route> = {
  "ledger.submit": {
    method: "POST",
    path: "/pbft/request",
    body: "operation",
    sends: { operation: true },
    returns: { result: true },
  },
  "ledger.entries": {
    method: "GET",
    path: "/pbft/log",
    isRead: true,
    returns: { entries: { operation: true, result: true } },
  },
  "ledger.entry": {
    method: "GET",
    path: "/pbft/log/{sequence}",
    isRead: true,
    returns: { result: true, operation: true },
  },
  "ledger.batches": { method: "GET", path: "/pbft/batches", isRead: true },
  "ledger.proof": { method: "GET", path: "/pbft/proof/{sequence}", isRead: true },
  "ledger.status": { method: "GET", path: "/pbft/status", isRead: true },
  "ledger.validators": { method: "GET", path: "/pbft/validators", isRead: true },
  "ledger.changeValidators": { method: "POST", path: "/pbft/validators" },
  "ledger.evidence": { method: "GET", path: "/pbft/evidence", isRead: true },
  "ledger.misbehave": { method: "POST", path: "/pbft/simulate-byzantine" },
};
