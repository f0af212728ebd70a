import { hash } from "node:crypto";
import type { Engine } from "../node/engine/engine.ts";
import { LedgerHost, type LedgerHostDependencies } from "../node/engine/ledger/ledger-host.ts";
import { ledgerTiming } from "../node/engine/ledger/ledger-settings.ts";
import type { KeptBatch, LedgerStore } from "../node/engine/ledger/ledger-store.ts";
import type { Clock } from "../node/engine/ports.ts";
import { Ed25519Checks, ed25519Signer, publicKeyOf } from "../node/io/crypto/ed25519.ts";
import { formatHostPort } from "../api/text/addresses.ts";
import type { Sha256 } from "../core/kernel/digest.ts";
import { limits } from "../core/kernel/limits.ts";
import { appendProgram } from "../core/ledger/appending.ts";
import type { ExecutedCertificate } from "../core/pbft/types.ts";
import type { NodeFacts } from "../core/raft/types.ts";
import { LedgerService } from "../node/server/features/ledger/ledger-service.ts";

const sha256: Sha256 = (bytes) => hash("sha256", bytes, "buffer");

/** Attaches a ledger to the engine. Its only validator is this node, with a new key. */
export function openMemoryLedger(
  engine: Engine,
  clock: Clock,
  cluster: string,
  { nodeId: node, peerAddress }: NodeFacts,
  nodes: LedgerHostDependencies["nodes"],
): { readonly ledger: LedgerService; readonly genesis: string } {
  const seed = crypto.getRandomValues(new Uint8Array(32));
  const publicKey = publicKeyOf(seed);
  const key = publicKey.toHex();
  const hashed = JSON.stringify(["mufakat genesis 1", cluster, [[node, key]], key]);
  const clusterId = sha256(new TextEncoder().encode(hashed)).toHex();
  const validators = [{ node, public_key: key, address: formatHostPort(peerAddress) }];
  const genesis = JSON.stringify({ format: 1, cluster, cluster_id: clusterId, validators, operator_key: key });

  const checks = new Ed25519Checks();
  const settings = {
    genesis: { clusterId, nodes: [node], keys: [publicKey] },
    node,
    signerOf: () => ed25519Signer({ publicKey, seed }),
    sha256,
    program: appendProgram,
    bounds: limits,
    timing: ledgerTiming,
  };
  const deps = {
    engine,
    validators: new Map(),
    nodes,
    clock,
    store: new MemoryLedgerStore(),
    checks,
    maySign: () => true,
  };
  const host = new LedgerHost(settings, deps);
  engine.addComponent(host);
  return { ledger: new LedgerService(host, checks, undefined, { isClosed: false, reason: "" }), genesis };
}

class MemoryLedgerStore implements LedgerStore {
  hasSigned = false;
  private readonly kept: KeptBatch[] = [];

  get batches(): number {
    return this.kept.length;
  }

  markSigned(): void {
    this.hasSigned = true;
  }

  append(batches: readonly KeptBatch[]): void {
    this.kept.push(...batches);
  }

  read(batch: number): KeptBatch | undefined {
    return this.kept[batch - 1];
  }

  batchOf(sequence: number): number | undefined {
    return this.kept.find(({ firstSequence: first, results }) => first <= sequence && sequence < first + results.length)
      ?.batch;
  }

  subtrees(batch: number): readonly Uint8Array[] | undefined {
    return this.read(batch)?.subtrees;
  }

  certificateFrom(batch: number): ExecutedCertificate | undefined {
    return this.kept.find((kept) => kept.batch >= batch && kept.executed !== undefined)?.executed;
  }

  /** Does nothing: a saved state only speeds up a restart, and this node never restarts. */
  saveState(): void {}

  stateUpTo(): undefined {
    return undefined;
  }
}
