/** What Kubernetes does to a release with the default values. Each test builds on the earlier ones. */
import { expect, test } from "bun:test";
import { expectStored, Load } from "../load.ts";
import { block, client, containersOf, forward, freeze, kubectl, NODES, run, timed, until } from "../operator.ts";

let load: Load;

/** Asks for an eviction as a drain does. @returns false if the disruption budget refuses it */
async function evict(name: string): Promise<boolean> {
  const body = Response.json({ apiVersion: "policy/v1", kind: "Eviction", metadata: { name } });
  const path = `/api/v1/namespaces/mufakat/pods/${name}/eviction`;
  return (await Bun.$`kubectl create --raw ${path} -f - < ${body}`.nothrow().quiet()).exitCode === 0;
}

test("five founders on three machines can be evicted, and the page gives the way out", async () => {
  await run(block("Install").replace("init keys", "$& --replicas 5").replace("--wait", "--set replicas=5"));
  const running = () =>
    kubectl("get", "pods", "--field-selector=status.phase=Running", "-o=jsonpath={..metadata.name}");
  await until("three running pods", async () => (await running()).split(" ").length === 3);
  const pod = (await running()).split(" ")[0]!;
  await until("the log's advice", async () => (await kubectl("logs", pod)).includes("all 5 initial members"));
  expect(await evict(pod)).toBe(true);
  await run(
    "helm upgrade mufakat deploy/helm/mufakat --reuse-values --set replicas=3",
    "If the cluster does not start",
  );
  await run(block("If the cluster does not start"));
  await run(block("Install").split(/^(?=mufakat init)/m)[1]!);
  await forward();
  load = new Load({ hasLedger: false });
});

test("three simultaneous evictions fail no call", async () => {
  const before = (await containersOf(0, 1, 2)).split("\n").slice(1);
  await Promise.all([0, 1, 2].map((pod) => until("an eviction", () => evict(`mufakat-${pod}`))));
  await until("three new pods", async () => {
    const pods = await kubectl("get", "pods", NODES, "-o=json");
    return !before.some((container) => pods.includes(container));
  });
  await run("kubectl rollout status statefulset/mufakat && mufakat status --wait-for 3");
  await load.check();
});

test("a stopped process is replaced", async () => {
  await freeze("mufakat-1");
  const restarted = "--for=jsonpath={.status.containerStatuses[0].restartCount}=1";
  await timed("the restart", kubectl("wait", "pod/mufakat-1", restarted, "--timeout=5m"));
  await run("mufakat status --wait-for 3");
  // The client cannot repeat a cache write that a silent node may have applied.
  load.excuse(/may have taken effect.*\(cache\.write /);
  await load.finish();
});

test("a rollout goes on after the wait although a machine is drained, and loses no message", async () => {
  await using cluster = client();
  await cluster.queue("stored-0").publish(-1);
  const machine = await kubectl("get", "pod", "mufakat-0", "-o=jsonpath={.spec.nodeName}");
  const uid = () => kubectl("get", "pod", "mufakat-2", "--ignore-not-found", "-o=jsonpath={.metadata.uid}");
  const before = await uid();
  await run(`kubectl drain ${machine}`);
  expect(await evict("mufakat-1")).toBe(false);
  await run("kubectl rollout restart statefulset/mufakat");
  await timed(
    "the wait",
    until("the end of the wait", async () => (await uid()) !== before),
  );
  await run(`kubectl uncordon ${machine} && kubectl rollout status statefulset/mufakat && mufakat status --wait-for 3`);
  await expectStored([-1]);
});

test("uninstalling ends within Helm's timeout although a pod hangs", async () => {
  await freeze("mufakat-0");
  await timed("uninstalling", run(block("Uninstall")));
  expect(await kubectl("get", "pods", NODES, "-o=name")).toBe("");
});
