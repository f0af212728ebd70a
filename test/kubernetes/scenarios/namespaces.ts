/** Two releases with one name and without keys, whose clusters have the same id. The clients run in `staging`. */
import { expect, mock, test } from "bun:test";
import { connect } from "../../../src/library/client/node.ts";
import { kubectl, NODES, run, timed, until } from "../operator.ts";

const NAMESPACES = ["staging", "production"];
const urlOf = (namespace: string): string => `http://mufakat.${namespace}:8001`;

async function advertised(namespace: string): Promise<string> {
  await using cluster = connect(urlOf(namespace), { discover: false });
  return (await cluster.call("cluster.status", {})).members.map(({ address }) => address).join();
}

/** Publishes to one release until `change` has ended, and checks that it then has exactly its own messages. */
async function expectOwnMessages(namespace: string, queue: string, change: Promise<unknown>): Promise<void> {
  const onClusterReplaced = mock();
  await using cluster = connect(urlOf(namespace), { onClusterReplaced, timeoutMs: 240_000 });
  const confirmed = new Set<string>();
  const ended = change.then(() => true);
  do {
    const message = `${namespace} ${confirmed.size}`;
    await cluster.queue(queue).publish(message);
    confirmed.add(message);
  } while (!(await Promise.race([ended, Bun.sleep(50)])));
  expect(onClusterReplaced).not.toHaveBeenCalled();

  await using reader = connect(urlOf(namespace), { discover: false });
  const found = new Set<string>();
  reader.queue<string>(queue).work((message) => void found.add(message), { concurrency: 16 });
  await until(`the messages of ${namespace}`, () => confirmed.isSubsetOf(found));
  expect(found).toEqual(confirmed);
  console.log(`${namespace} had its ${confirmed.size} messages and no other`);
}

async function restartProductionUnderLoad(queue: string): Promise<void> {
  const restart = run(
    `kubectl -n production delete pods ${NODES} && kubectl -n production rollout status statefulset/mufakat`,
  );
  await Promise.all(NAMESPACES.map((namespace) => expectOwnMessages(namespace, queue, restart)));
}

test("the pods advertise their namespace, and the releases never get each other's messages", async () => {
  for (const namespace of NAMESPACES) {
    await run(`helm install mufakat deploy/helm/mufakat --namespace ${namespace} --create-namespace --wait \
      --set image.repository="$REGISTRY/mufakat",insecure=true,spread.machines=none`);
    const address = `mufakat-2.mufakat-nodes.${namespace}.svc:8001`;
    await until("the full name", async () => (await advertised(namespace)).includes(address));
    await using direct = connect(address, { discover: false, timeoutMs: 60_000 });
    await direct.status();
  }
  await restartProductionUnderLoad("full-names");
});

test("neither do they if the advertised names lead to the other release", async () => {
  await run(`kubectl -n production set env statefulset/mufakat 'MUFAKAT_ADVERTISE=$(MUFAKAT_ID).mufakat-nodes:8001' &&
    kubectl -n production rollout status statefulset/mufakat`);
  await until("the short names", async () => !(await advertised("production")).includes(".svc"));
  await restartProductionUnderLoad("short-names");
});

test("a deleted namespace goes away", async () => {
  await timed("the deletion", kubectl("delete", "namespace", "production", "--timeout=5m"));
});
