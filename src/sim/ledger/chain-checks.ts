/** Checks that a verifier with only the genesis file accepts exactly the operator's changes of validators (rule P6). */
import { type BatchExecution, Ledger } from "../../core/ledger/ledger.ts";
import { LogVerifier } from "../../core/ledger/log-verifier.ts";
import { type EntryProof, proveEntry } from "../../core/ledger/proof.ts";
import { Verifier } from "../../core/ledger/verify.ts";
import { makeBatch, makeBundle, outcomeDigest } from "../../core/pbft/content.ts";
import type { SettledBatch } from "../../core/pbft/outbox.ts";
import { type Statement, statementBytes } from "../../core/pbft/statement.ts";
import type { PbftRequest } from "../../core/pbft/types.ts";
import { check } from "../checks/violation.ts";
import { signedChange } from "./ledger-operator.ts";
import type { LedgerWorld } from "./ledger-world.ts";
import { simSha256 as sha256 } from "./sim-keys.ts";
import { simProgram } from "./sim-program.ts";

/** @param settled the executed batches stored by an honest machine in the last validator set */
export function checkChain(world: LedgerWorld, settled: readonly SettledBatch[]): void {
  const { genesis, keys, checks } = world;
  const verification = { sha256, isSigned: keys.isSigned };
  const verifier = new Verifier(genesis, verification);
  const log = new LogVerifier(verifier, verification);
  const links: EntryProof[] = [];
  for (const { batch, certificate: commit, body, final: executed } of settled) {
    const execution = checks.history[batch - 1] as BatchExecution;
    const flaw = log.add({ commit, body, results: execution.results, executed });
    check(flaw === undefined, FOLLOWS, () => `batch ${batch}: ${flaw}`);
    if (executed === undefined) continue;
    const inHistory = { index: batch - 1, size: batch, path: execution.historyPath };
    links.push(proveEntry(sha256, execution, log.sets.at(-1)?.change ?? 0, { commit, executed, inHistory }));
  }
  check(verifier.after(links)?.set.number === checks.sets.length, FOLLOWS, () => `${links.length} changes`);

  const change = { replaces: 1, nodes: ["usurper"], keys: [keys.newClientKey()] };
  const right = signedChange(world, genesis.operatorKey, 1, change);
  const foreign = signedChange(world, keys.newClientKey(), 1, change);
  const unsigned = { ...foreign, client: { ...foreign.client, publicKey: genesis.operatorKey } };
  const accepted = [right, foreign, unsigned].map(
    (request) => verifier.after([proveByCollusion(world, request)]) !== undefined,
  );
  check(accepted.join() === "true,false,false", "P6 validators cannot change themselves", () => accepted.join());
}

const FOLLOWS = "P6 a verifier follows every change";

/** Builds a proof of the request, signed by all validators of the first set, even if the operator never made it. */
function proveByCollusion({ genesis, keys }: LedgerWorld, request: PbftRequest): EntryProof {
  const executions: BatchExecution[] = [];
  const initialValidators = {
    ...genesis,
    operatorKey: request.client.type === "signed" ? request.client.publicKey : undefined,
  };
  const ledger = new Ledger({
    sha256,
    initialValidators,
    program: simProgram(),
    onExecuted: (each) => void executions.push(each),
  });
  const bundle = makeBundle(sha256, { replica: 0, number: 1, requests: [request], signature: new Uint8Array(0) });
  const body = makeBatch(sha256, 0, [bundle]);
  const { digest } = body;
  const outcome = { digest, ...ledger.execute(body) };
  const signed = (type: Statement["type"], of: string) => {
    const bytes = statementBytes(genesis, { type, view: 0, number: 1, digest: of });
    return genesis.keys.map((key, replica) => ({ replica, signature: keys.signerOf(key)(bytes) }));
  };
  return proveEntry(sha256, executions[0] as BatchExecution, 1, {
    commit: { view: 0, batch: 1, digest, commits: signed("commit", digest) },
    executed: { batch: 1, outcome, executed: signed("executed", outcomeDigest(sha256, outcome)) },
    inHistory: { index: 0, size: 1, path: [] },
  });
}
