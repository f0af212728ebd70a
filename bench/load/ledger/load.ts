import { readFileSync } from "node:fs";
import { ed25519Signer, newEd25519KeyPair } from "../../../src/io/crypto/ed25519.ts";
import { requestBytes } from "../../../src/pbft/statement.ts";
import type { ProcessCluster } from "../../../test/support/cluster/process-cluster.ts";
import { HttpConnection } from "../http-connection.ts";

/**
 * How an entry is written: to the ledger, signed by the node (`ledger`) or by the client (`signed`), or to a queue on
 * the same nodes (`raft`). The last is the baseline without Byzantine fault tolerance.
 */
export const doors = ["ledger", "signed", "raft"] as const;
export type WritePath = (typeof doors)[number];

export interface LedgerShape {
  readonly door: WritePath;
  readonly bytes: number;
  readonly outstanding: number;
}

/** Clients with one request outstanding each, spread over nodes. */
export interface LedgerLoad extends Disposable {
  step(client: number): Promise<void>;
}

/** @param ids the nodes that receive the requests */
export async function openLoad(
  cluster: ProcessCluster,
  ids: readonly string[],
  { door, bytes, outstanding }: LedgerShape,
): Promise<LedgerLoad> {
  const connections = await Promise.all(
    Array.from({ length: outstanding }, (_, client) => {
      const url = new URL(cluster.url(ids[client % ids.length] ?? ""));
      return HttpConnection.open(url.hostname, Number(url.port));
    }),
  );
  const body = operationOf(bytes);
  const targetOf = targets(cluster, door, body);
  return {
    async step(client) {
      const reply = await connections[client]?.request("POST", targetOf(client), body);
      if (reply?.status !== 200) throw new Error(`${door}: ${reply?.status} ${reply?.body}`);
    },
    [Symbol.dispose]() {
      for (const connection of connections) connection.close();
    },
  };
}

function operationOf(bytes: number): string {
  const empty = JSON.stringify({ operation: "transfer", amount: 100, note: "" });
  return empty.replace('""', `"${"x".repeat(Math.max(0, bytes - empty.length))}"`);
}

function targets(cluster: ProcessCluster, door: WritePath, body: string): (client: number) => string {
  switch (door) {
    case "ledger":
      return () => "/pbft/request";
    case "raft":
      return (client) => `/queue/ledger-${client % 8}?echo=0`;
    case "signed":
      return signedTargets(cluster, body);
  }
}

/** Each client signs with its own key during the run, so signing is part of the measured cost. */
function signedTargets(cluster: ProcessCluster, body: string): (client: number) => string {
  const { cluster_id: clusterId } = JSON.parse(readFileSync(cluster.genesis, "utf8")) as { cluster_id: string };
  const operation = new TextEncoder().encode(body);
  const keys = newEd25519KeyPair();
  const sign = ed25519Signer(keys);
  let timestamp = 0;
  return () => {
    const signature = sign(requestBytes(clusterId, ++timestamp, operation)).toHex();
    return `/pbft/request?public_key=${keys.publicKey.toHex()}&timestamp=${timestamp}&signature=${signature}`;
  };
}
