import { expect, test } from "bun:test";
import { exitCode } from "../../../src/cli/support/exit-code.ts";
import { limits } from "../../../src/core/kernel/limits.ts";
import { type Cluster, connect, type RawJson } from "../../../src/library/client/index.ts";
import { cli, type CliRun } from "../../support/cli/cli-context.ts";
import { interceptingNode } from "../../support/cli/intercepting-node.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";

const KEYS = 60_000;
const LINES = Array.from({ length: 3_500 }, (_, at) => String(at));
/** Each load uses this name. It is also the prefix of the job queue, so all three are in one shard. */
const NAME = "bull";
const LOADS = [
  ["queue", "publish", NAME, "--create"],
  ["jobs", "add", NAME, "--create"],
  ["topic", "publish", NAME],
];

function load(words: readonly string[], url: string, ...more: string[]) {
  return cli([...words, "--ndjson", "--json", "--url", url, ...more], {
    input: () => new Blob([LINES.join("\n")]).stream(),
  });
}

function resumePoint({ stderr }: CliRun): string | undefined {
  return (JSON.parse(stderr) as { error: { details?: { resume?: string } } }).error.details?.resume;
}

function leaderOf(name: string, urls: readonly string[]): Promise<string> {
  const read = async (): Promise<string | undefined> => {
    const ring = await cli(["ring", "show", name, "--json", "--url", urls.join()]);
    return (JSON.parse(ring.stdout) as { shards: { leader: string | null }[] }).shards[0]?.leader ?? undefined;
  };
  return eventually(read, { what: "a leader" });
}

async function expectEachLineOnce(cluster: Cluster): Promise<void> {
  let after: number | "start" = "start";
  const pages: Record<string, () => Promise<readonly { readonly data?: RawJson }[]>> = {
    messages: async () =>
      (await cluster.call("queues.receiveBatch", { queue: NAME, max: 1_000, visibility: 600 })).messages,
    jobs: async () =>
      (await cluster.call("jobs.claim", { queue: NAME, max: limits.maxClaimedJobs, visibility: 600 })).jobs,
    async events() {
      const { events, next } = await cluster.call("topics.read", { topic: NAME, after });
      after = next;
      return events;
    },
  };
  for (const [kind, nextPage] of Object.entries(pages)) {
    const stored: unknown[] = [];
    for (let page = await nextPage(); page.length > 0; page = await nextPage()) {
      stored.push(...page.map(({ data }) => data?.text));
    }
    expect(stored, kind).toEqual(LINES);
  }
}

test("--ndjson stores each line once and in order, although the leader dies before a reply arrives", async () => {
  await using nodes = await ProcessCluster.start({ size: 3 });
  await nodes.featureLevelRaised();
  const all = nodes.ids.map((id) => nodes.url(id));
  await using cluster = connect(all);
  const leader = await leaderOf(NAME, all);
  const follower = all.find((url) => url !== nodes.url(leader))!;
  // The leader is killed once it has stored the third batch of each load, and none of those replies is passed on.
  const batches = new Map<string, number>();
  const killed = Promise.withResolvers<void>();
  let held = 0;
  await using proxy = interceptingNode(follower, async (path, forward) => {
    const reply = await forward();
    const count = path.endsWith("/batch") ? (batches.get(path) ?? 0) + 1 : 0;
    batches.set(path, count);
    if (count !== 3) return reply;
    if (++held === LOADS.length) killed.resolve(nodes.kill(leader));
    await killed.promise;
    return new Response("bad gateway", { status: 502 });
  });

  const url = proxy.url.origin;
  await Promise.all(
    LOADS.map(async (words) => {
      let run = await load(words, url);
      // On a slow machine the election can outlast the retries.
      while (run.code === exitCode.unavailable) {
        const point = resumePoint(run);
        run = await load(words, url, ...(point === undefined ? [] : ["--resume", point]));
      }
      expect(run).toMatchObject({ code: 0, stderr: "" });
    }),
  );
  expect(held).toBe(LOADS.length);
  await expectEachLineOnce(cluster);
});

test("--resume stores each line once and in order after a stored batch whose reply was lost", async () => {
  await using nodes = await ProcessCluster.start({ size: 1 });
  await nodes.featureLevelRaised();
  const url = nodes.url("node1");
  await using cluster = connect(url);
  for (const words of LOADS) {
    let batches = 0;
    await using proxy = interceptingNode(url, async (path, forward) => {
      if (!path.endsWith("/batch") || ++batches < 3) return forward();
      // The client retries after the 502, and gives up at the 403.
      return batches > 3 ? new Response("", { status: 403 }) : forward().then(() => new Response("", { status: 502 }));
    });
    const failed = await load(words, proxy.url.origin);
    expect(failed.stderr).toContain("--resume 2001-3000:");
    const point = resumePoint(failed) ?? "";
    expect(await load(words, url, "--resume", point)).toMatchObject({ code: 0, stderr: "" });
  }
  await expectEachLineOnce(cluster);
});

test("an import outlasts the death of its node and its shard's leader, and an export has every key", async () => {
  await using nodes = await ProcessCluster.start({ size: 3 });
  await nodes.featureLevelRaised();
  const all = nodes.ids.map((id) => nodes.url(id));
  await using cluster = connect(all);
  await cluster.call("stores.set", { store: "s", key: "first", value: 0 });
  const leader = await leaderOf("s", all);
  const url = [...new Set([nodes.url(leader), ...all])].join();
  const lines = Array.from({ length: KEYS }, (_, at) => `{"key":"k${1_000_000 + at}","value":${at}}\n`).join("");

  const imported = cli(["store", "import", "s", "--json", "--url", url], { input: () => new Blob([lines]).stream() });
  const size = async (): Promise<number> => (await cluster.call("stores.stats", { store: "s" })).keys;
  await eventually(async () => (await size()) > 1, { what: "the first batch" });
  await nodes.kill(leader);

  expect(await imported).toMatchObject({ code: 0, stderr: "" });
  const { stdout } = await cli(["store", "export", "s", "--prefix", "k", "--url", url]);
  expect(stdout.includes(`\n${lines}{"end"`)).toBe(true);
});
