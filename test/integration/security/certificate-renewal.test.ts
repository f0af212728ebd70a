/** A real node changes the certificate of its client ports under load. */
import { expect, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { createConnection } from "node:net";
import { join } from "node:path";
import { connect } from "../../../src/library/client/index.ts";
import { renewCertificates } from "../../../src/node/server/plumbing/tls/key-directory.ts";
import { runCommand } from "../../support/cli/run-command.ts";
import { fingerprintOf, presentedAt } from "../../support/cluster/presented-certificate.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { freePorts } from "../../support/free-ports.ts";

test.if(process.platform === "linux")(
  "a renewal refuses no connection, ends none, and lets no other node in",
  async () => {
    await using nodes = await ProcessCluster.start({ size: 1, secure: true, startOnly: [] });
    const [tlsPort = 0, peerPort = 0] = freePorts(2);
    const { clientPort } = nodes.node("node1");
    const ports = [clientPort, tlsPort];
    const file = join(nodes.keys, "node1.tls.pem");
    nodes.startNode("node1", { "--tls-port": String(tlsPort) });
    await nodes.ready("node1");
    const node = nodes.client("node1");
    await using client = connect(nodes.url("node1"), { transport: "connection", ...nodes.credentials });
    await client.call("locks.acquire", { lock_name: "held", owner: "holder", ttl: 300 });
    const waiter = node.call("POST", "/lock/held?owner=waiter&timeout=60");
    const failures: unknown[] = [];
    let isLoaded = true;
    const repeat = async (request: () => Promise<unknown>): Promise<void> => {
      while (isLoaded)
        await request().then(
          () => Bun.sleep(10),
          (error: unknown) => void failures.push(error),
        );
    };
    const load = Promise.all([
      ...ports.map((port) => repeat(() => presentedAt(port))),
      repeat(async () => expect((await node.call("POST", "/lock/busy?owner=load")).status).toBe(200)),
      repeat(() => client.call("queues.list", {}, { retryMs: 0 })),
    ]);

    // The second renewal closes the first listener.
    for (let round = 0; round < 2; round++) {
      // This connection has sent nothing yet, so the listener has not accepted it.
      const silent = createConnection(clientPort, "127.0.0.1");
      await renewCertificates(nodes.keys, ["node1"]);
      for (const port of ports) {
        await eventually(async () => (await presentedAt(port)) === fingerprintOf(file), {
          deadlineMs: 60_000,
          intervalMs: 100,
          what: "the new certificate",
        });
      }
      const later = await Promise.all(ports.flatMap((port) => [1, 2, 3, 4, 5].map(() => presentedAt(port))));
      expect(new Set(later)).toEqual(new Set([fingerprintOf(file)]));
      expect(await presentedAt(clientPort, silent)).toBeString();
    }
    const other = { "--data": join(nodes.directory, "other"), "--peer-listen": `127.0.0.1:${peerPort}` };
    expect((await runCommand(nodes.command("node1", other), 60_000)).stderr).toContain("is in use by another process");

    const good = readFileSync(file, "utf8");
    const fingerprint = fingerprintOf(file);
    writeFileSync(file, good.slice(0, 100));
    const status = async () => (await client.call("cluster.status", { detail: "all" })).tls;
    await eventually(async () => (await status())?.problem !== undefined, { what: "the problem" });
    expect(await status()).toMatchObject({ needs_restart: false });
    expect(await presentedAt(clientPort)).toBe(fingerprint);

    isLoaded = false;
    await load;
    expect(failures).toEqual([]);
    await client.call("locks.release", { lock_name: "held", owner: "holder" });
    expect((await waiter).status).toBe(200);
    await nodes.stop("node1");
  },
);
