/** The operator's terminal, into which a scenario pastes the commands of the Kubernetes pages. */
import { mkdtempSync, readFileSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type Cluster, connect } from "../../src/library/client/node.ts";
import { cleanEnvironment } from "../support/cluster/process-cluster.ts";
import { codeBlocks, readPage } from "../support/docs/manual.ts";
import { Terminal } from "../support/docs/terminal.ts";
import { eventually } from "../support/eventually.ts";
import { projectRoot } from "../support/source-files.ts";

const PAGES = ["kubernetes", "kubernetes-changes", "kubernetes-stops", "kubernetes-backups", "backup"];
const DEADLINE_MS = 300_000;
export const NODES = "--selector=app.kubernetes.io/name=mufakat";
export const home = mkdtempSync(join(tmpdir(), "operator-"));
symlinkSync(join(projectRoot, "deploy"), join(home, "deploy"));

// Without the search domain, the nodes' advertised names do not resolve, as on an operator's own machine.
const terminal = new Terminal([8001], home, {
  ...cleanEnvironment(),
  LOCALDOMAIN: "",
  KUBECONFIG: process.env["KUBECONFIG"]!,
  REGISTRY: process.env["REGISTRY"]!,
});

/** Returns a block of commands below a heading. */
export function block(heading: string, index = 0): string {
  const sections = PAGES.flatMap((page) => readPage(`docs/operating/${page}.md`).split(/^## /m));
  const found = codeBlocks(sections.find((text) => text.startsWith(`${heading}\n`)) ?? "", "sh")[index];
  if (found === undefined) throw new Error(`"${heading}" has no block ${index}`);
  return found.code;
}

export async function kubectl(...inputs: string[]): Promise<string> {
  return (await Bun.$`kubectl ${inputs}`.text()).trim();
}

async function showPods(error: unknown): Promise<never> {
  await Bun.$`kubectl get pods,pvc -o wide; kubectl logs ${NODES} --prefix --tail=25 --ignore-errors`.nothrow();
  throw error;
}

/** @throws if a command fails, or if one of the `shown` texts does not appear */
export async function run(code: string, ...shown: string[]): Promise<void> {
  // The shell does not report a failure in the middle of a chain of `&&`.
  await terminal.paste({ code: `${code}\ntest $? = 0`, shown }, DEADLINE_MS).catch(showPods);
}

export async function until(what: string, probe: () => Promise<boolean> | boolean): Promise<void> {
  await eventually(probe, { what, deadlineMs: DEADLINE_MS, intervalMs: 1_000 }).catch(showPods);
}

export async function forward(nodes = 3): Promise<void> {
  await run(`(${block("Connect", 0)}) > forward.log 2>&1 &`);
  await run(block("Connect", 1).replace("NODES=3", `NODES=${nodes}`));
}

export function readKey(name: string): string {
  return readFileSync(join(home, "keys", name), "utf8");
}

/** Connects as an application in the nodes' namespace does. Without `discover`, it uses only the Service. */
export function client(discover = true): Cluster {
  return connect("https://mufakat:8001", { ca: readKey("ca.pem"), token: readKey("admin.token").trim(), discover });
}

/** Returns the ids of these pods' containers. A restart changes them. */
export function containersOf(...pods: number[]): Promise<string> {
  const names = pods.map((pod) => `mufakat-${pod}`);
  return kubectl("get", "pods", ...names, "-o=custom-columns=ID:.status.containerStatuses[0].containerID");
}

/** Stops a pod's process with SIGSTOP. The scenario sees only the processes of its own Kubernetes. */
export async function freeze(pod: string): Promise<void> {
  const container = await kubectl("get", "pod", pod, "-o=jsonpath={.status.containerStatuses[0].containerID}");
  const file = await Bun.$`find /sys/fs/cgroup/pids -path ${`*${container.split("//")[1]!}/cgroup.procs`}`.text();
  const pid = Number.parseInt(readFileSync(file.trim(), "utf8"), 10);
  if (!(pid > 1)) throw new Error(`${pod} has no process`);
  process.kill(pid, "SIGSTOP");
}

/** Prints how long a step took. */
export async function timed(what: string, step: Promise<unknown>): Promise<void> {
  const startMs = performance.now();
  await step;
  console.log(`${what} took ${Math.round((performance.now() - startMs) / 1_000)} s`);
}

/** Waits until each of three nodes presents the certificate in its `file`. */
export async function untilServed(file: (pod: string) => string): Promise<void> {
  for (const pod of ["mufakat-0", "mufakat-1", "mufakat-2"]) {
    const address = await kubectl("get", "pod", pod, "-o=jsonpath={.status.podIP}");
    const wanted = await Bun.$`openssl x509 -in ${join(home, file(pod))}`.text();
    await until(`the new certificate of ${pod}`, async () =>
      (await Bun.$`true | openssl s_client -connect ${address}:8001`.nothrow().text()).includes(wanted),
    );
  }
}
