/** The backup of one node is restored into a new installation with five founders. Each test builds on the earlier ones. */
import { expect, test } from "bun:test";
import { join } from "node:path";
import { expectStored } from "../load.ts";
import { block, client, forward, home, run } from "../operator.ts";

test("a cluster of one node is backed up, and lost with its namespace", async () => {
  await run(`${block("Install").replace("init keys", "$& --replicas 1")} --set replicas=1`);
  await forward(1);
  await using cluster = client();
  await cluster.queue("stored-0").publish(1);
  await run(`mufakat backup saved.backup && ${block("Uninstall")} && kubectl delete namespace mufakat`);
});

test("it is restored under five founders, with backups enabled and volumes that bind late", async () => {
  const values = {
    image: { repository: `${process.env["REGISTRY"]}/mufakat` },
    replicas: 5,
    queueReplicas: 5,
    spread: { machines: "preferred" },
    backup: { enabled: true },
  };
  await Bun.write(join(home, "values.yaml"), JSON.stringify(values));
  await run(`NODES=5\n${block("Install").split(/^mufakat init/m)[0]!}`);
  await run(block("Install for a restore"));
  for (const index of [0, 1, 2]) await run(block("Restore", index));
  await run(block("Let pods join"));
  await run(block("Restore", 4), "5 of 5");
  await expectStored([1]);
  for (const index of [0, 1, 2]) await run(block("Back up every night", index));
});

test("the command in the notes of maintenance=true stops all nodes", async () => {
  await run("helm upgrade mufakat deploy/helm/mufakat --reuse-values --set maintenance=true", "SERVES CLIENTS");
  await run("helm get notes mufakat | grep 'kubectl delete' | sh -e");
  await using cluster = client();
  expect(await cluster.lock("a").catch((error: unknown) => error)).toMatchObject({ code: "no_connection" });
});
