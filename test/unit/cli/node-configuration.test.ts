import { describe, expect, test } from "bun:test";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { nodeConfiguration, type NodeFlags, quorum } from "../../../src/node/settings/node-configuration.ts";
import { nodeUrls } from "../../../src/cli/support/cluster/node-url.ts";
import { StartError } from "../../../src/core/kernel/start-error.ts";
import { AllowedTargets } from "../../../src/node/server/features/push/allowed-targets.ts";
import { writeGenesis } from "../../../src/node/server/features/ledger/genesis.ts";
import { parsePeers } from "../../../src/node/settings/addresses.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";

const three = "node1=127.0.0.1:9001,node2=127.0.0.1:9002,node3=127.0.0.1:9003";

function configure(flags: NodeFlags = {}, environment: Record<string, string> = {}) {
  return nodeConfiguration(flags, environment).configuration;
}

function refusal(flags: NodeFlags, environment: Record<string, string> = {}): string {
  try {
    nodeConfiguration(flags, environment);
  } catch (error) {
    if (error instanceof StartError) return error.message;
    throw error;
  }
  return "(not refused)";
}

describe("a node's configuration", () => {
  test("defaults to one node on loopback", () => {
    expect(configure()).toEqual({
      nodeId: "node1",
      clusterName: undefined,
      listen: { host: "127.0.0.1", port: 8001 },
      peerListen: { host: "127.0.0.1", port: 9001 },
      advertise: { host: "127.0.0.1", port: 8001 },
      peerAddress: { host: "127.0.0.1", port: 9001 },
      members: undefined,
      dataDirectory: ".mufakat/node1",
      cache: { maxEntries: 1_000_000, maxBytes: 128 * 1024 * 1024 },
      pushTo: AllowedTargets.loopback(),
      security: { peerTls: "off", clientTls: "off", tokens: "off" },
      idleSeconds: 240,
      memoryMib: 0,
      metricsQueues: 100,
      numbersFrom: "clock",
      insecure: false,
      hasEncryptedDisks: false,
      allowsAnonymousRelease: false,
      heartbeatIntervalMs: 50,
      electionTimeoutMs: 300,
    });
  });

  test("gives a node beyond --peers the host of --advertise and the port of --peer-listen", () => {
    const addresses = { listen: "[::]:8001", peerListen: "[::]:9001", advertise: "node4.example:8001" };
    const made = configure({ ...addresses, id: "node4", peers: three, join: "nodes.example:8001", insecure: true });
    expect(made.peerAddress).toEqual({ host: "node4.example", port: 9001 });
  });

  test("finds its key in a --secrets directory, and warns if a validator has none", () => {
    using keys = temporaryDirectory();
    writeGenesis(keys.path, "test", parsePeers({ text: three, source: "--peers" }));
    const flags = { genesis: `${keys.path}/genesis.json`, secrets: keys.path };
    const secretsPath = join(keys.path, "node1.secrets.json");
    expect(configure(flags)).toMatchObject({
      ledger: { secretsPath },
      security: { tlsFile: join(keys.path, "node1.tls.pem") },
    });
    rmSync(secretsPath);
    const { configuration, notices } = nodeConfiguration(flags, {});
    expect([configuration.ledger, configuration.members?.size]).toEqual([undefined, 3]);
    expect(notices.join()).toContain("The genesis file names node1");
    expect(nodeConfiguration({ ...flags, id: "node4", join: "127.0.0.1:8001" }, {}).notices).toEqual([]);
  });

  test("selects the cache backend", () => {
    const behind = (flags: Parameters<typeof configure>[0]) => configure(flags).cache?.behind;
    expect(configure({ cacheMib: "2", cacheEntries: "5" }).cache).toEqual({ maxEntries: 5, maxBytes: 2 ** 21 });
    expect(behind({ cacheStore: "redis", redis: "redis://cache.example" })).toMatchObject({
      type: "redis",
      address: { shown: "redis://cache.example:6379" },
    });
    expect(behind({ cacheOrigin: "https://a.example/{key}" })).toEqual({ type: "url", url: "https://a.example/{key}" });
    const replies = { cacheStaleIfError: "60", cacheAbsentTtl: "5" };
    expect(behind({ cacheOrigin: "http://a.example", ...replies })).toMatchObject({ staleMs: 60_000, absentMs: 5_000 });
    expect(behind({ cacheOrigin: "file:a.json" })).toEqual({ type: "file", path: "a.json" });
    expect(behind({ cacheOrigin: "FILE:a.json" })).toEqual({ type: "file", path: "a.json" });
    expect(() => configure({ cacheOrigin: "ftp://user:secret@x" })).toThrow(
      /^--cache-origin must be http:(?!.*secret)/,
    );
    expect(() => configure({ cacheStore: "redis", cacheOrigin: "http://x" })).toThrow("only one backend");
  });

  test("comes from flags", () => {
    const made = configure({
      id: "node2",
      listen: "[::1]:8102",
      peerListen: "127.0.0.1:9002",
      advertise: "locks.example:80",
      peers: three,
      cluster: "shop",
      data: "elsewhere",
      heartbeatMs: "20",
      electionTimeoutMs: "100",
    });
    expect(made.listen).toEqual({ host: "::1", port: 8102 });
    expect(made.advertise).toEqual({ host: "locks.example", port: 80 });
    expect([...(made.members?.keys() ?? [])]).toEqual(["node1", "node2", "node3"]);
    expect(made).toMatchObject({ nodeId: "node2", clusterName: "shop", dataDirectory: "elsewhere" });
    expect(made).toMatchObject({ heartbeatIntervalMs: 20, electionTimeoutMs: 100 });
    expect(configure({ idleTimeout: "0" })).toMatchObject({ idleSeconds: 0 });
  });

  test("comes from MUFAKAT_ variables", () => {
    const made = configure(
      {},
      {
        MUFAKAT_ID: "node3",
        MUFAKAT_LISTEN: "0.0.0.0:8003",
        MUFAKAT_PEERS: "node1=a:9001,node2=b:9002,node3=c:9003",
        MUFAKAT_INSECURE: "true",
        MUFAKAT_ELECTION_TIMEOUT_MS: "500",
      },
    );
    expect(made).toMatchObject({ nodeId: "node3", insecure: true, electionTimeoutMs: 500 });
    expect(made.peerListen).toEqual({ host: "0.0.0.0", port: 9003 });
    expect(made.advertise).toEqual({ host: "c", port: 8003 });
    expect(made.dataDirectory).toBe(".mufakat/node3");
  });

  test("tolerates environment files written on Windows or read by Docker", () => {
    const made = configure(
      {},
      {
        "\ufeffMUFAKAT_ID": "node2\r",
        MUFAKAT_DATA: ' "/var/lib/x"\r',
        MUFAKAT_PEERS: "node1 = 127.0.0.1:9001, node2=127.0.0.1:9002,\r",
        MUFAKAT_CLUSTER: "'shop'",
        MUFAKAT_HOSTS: "a.example, b.example,",
        MUFAKAT_LISTEN: "LOCALHOST:8002",
        MUFAKAT_QUEUE_REPLICAS: "5 ",
        MUFAKAT_ELECTION_TIMEOUT_MS: "400\r",
        MUFAKAT_CHAOS: "False\r",
        MUFAKAT_JOIN: '""',
      },
    );
    expect(made).toMatchObject({
      nodeId: "node2",
      dataDirectory: "/var/lib/x",
      clusterName: "shop",
      hostNames: ["a.example", "b.example"],
      queueReplicas: 5,
      electionTimeoutMs: 400,
      join: undefined,
    });
    expect([...(made.members?.keys() ?? [])]).toEqual(["node1", "node2"]);
    expect(nodeConfiguration({}, { MUFAKAT_LOG_LEVEL: "INFO\r" }).logLevel).toBe("info");
    expect(refusal({}, { MUFAKAT_DATA: "/tmp/a\r\nMUFAKAT_ID=b" })).toStartWith("MUFAKAT_DATA has a control character");
  });

  test("ignores service variables injected by Kubernetes and Docker", () => {
    const links = {
      MUFAKAT_PORT: "tcp://10.0.0.5:8001",
      MUFAKAT_SERVICE_HOST: "10.0.0.5",
      MUFAKAT_PORT_8001_TCP_ADDR: "10.0.0.5",
      MUFAKAT_SERVICE_PORT_CLIENTS: "8001",
      REDIS_PORT: "tcp://10.0.0.7:6380",
    };
    const made = nodeConfiguration({ queueStore: "redis" }, links);
    expect(made.notices).toEqual([]);
    expect(made.configuration.redis?.shown).toBe("redis://10.0.0.7:6380");
    expect(nodeUrls(undefined, links)).toEqual(["http://127.0.0.1:8001"]);
  });

  test("prefers a flag to a variable, and a variable to its legacy alias", () => {
    const older = { NODE_ID: "node3", PORT: "8003" };
    const newer = { ...older, MUFAKAT_ID: "node2", MUFAKAT_LISTEN: "127.0.0.1:8002" };
    expect(configure({}, older)).toMatchObject({ nodeId: "node3", listen: { host: "127.0.0.1", port: 8003 } });
    expect(configure({}, newer)).toMatchObject({ nodeId: "node2", listen: { host: "127.0.0.1", port: 8002 } });
    expect(configure({ id: "node1", listen: "127.0.0.1:8001" }, newer)).toMatchObject({ nodeId: "node1" });
  });

  test("treats an empty variable as unset", () => {
    expect(configure({}, { MUFAKAT_ID: "", PORT: "" })).toMatchObject({ nodeId: "node1", listen: { port: 8001 } });
  });

  test("keeps port 0 for the system to choose", () => {
    expect(configure({ listen: "127.0.0.1:0" })).toMatchObject({ listen: { port: 0 }, peerListen: { port: 0 } });
  });

  test("derives peer ports from ALL_NODES", () => {
    const urls = "http://localhost:8001, http://localhost:8002/,localhost:8003";
    const made = configure({}, { NODE_ID: "node2", PORT: "8002", ALL_NODES: urls });
    expect([...(made.members ?? [])]).toEqual([
      ["node1", { host: "localhost", port: 9001 }],
      ["node2", { host: "localhost", port: 9002 }],
      ["node3", { host: "localhost", port: 9003 }],
    ]);
  });

  test("names ALL_NODES members after their hosts if one matches this node's id", () => {
    const urls = "http://alpha:8000,http://beta:8000,http://gamma:8000";
    const environment = { NODE_ID: "beta", ALL_NODES: urls, MUFAKAT_LISTEN: "0.0.0.0:8000", MUFAKAT_INSECURE: "1" };
    expect([...(configure({}, environment).members?.keys() ?? [])]).toEqual(["alpha", "beta", "gamma"]);
  });

  test("uses a majority as its quorum", () => {
    expect([1, 2, 3, 4, 5, 6, 7].map(quorum)).toEqual([1, 2, 2, 3, 3, 4, 4]);
  });
});

describe("the queue store", () => {
  const placeOf = (flags: NodeFlags, environment: Record<string, string> = {}) =>
    configure(flags, environment).redis?.shown;

  test("is embedded by default, and Redis defaults to loopback", () => {
    expect(placeOf({})).toBeUndefined();
    expect(placeOf({ queueStore: "redis" })).toBe("redis://127.0.0.1:6379");
    expect(placeOf({}, { MUFAKAT_QUEUE_STORE: "redis", MUFAKAT_REDIS: "redis://a:1/2" })).toBe("redis://a:1/2");
  });

  test("takes the settings of Sentinel and Cluster, and refuses those that cannot work", () => {
    const flags = { queueStore: "redis", redis: "rediss+sentinel://a/main", redisWait: "2", redisTlsName: "r.example" };
    expect(configure(flags, { MUFAKAT_REDIS_SENTINEL_PASSWORD: "p" }).redis).toMatchObject({
      wait: 2,
      tlsName: "r.example",
      topology: { credentials: { password: "p" } },
    });
    expect(refusal({ ...flags, redis: "redis://a" })).toContain("--redis-tls-name needs TLS");
    expect(configure({ ...flags, redisCert: "a.pem" }).redis?.certificateFiles).toEqual({
      cert: "a.pem",
      key: "a.pem",
    });
    expect(refusal({ ...flags, redisKey: "a.key" })).toContain("--redis-key needs its certificate");
    expect(refusal({ queueStore: "redis", redisCert: "a.pem" })).toContain("--redis-cert needs TLS");
    expect(refusal({ queueStore: "redis", redis: "redis+cluster://a/1" })).toContain("only database 0");
  });

  test("tells an explicit --redis-wait 0 from none", () => {
    expect(configure({ queueStore: "redis", redisWait: "0" }).redis?.wait).toBe(0);
    expect(configure({ queueStore: "redis" }).redis?.wait).toBeUndefined();
  });

  test("falls back to REDIS_HOST and REDIS_PORT", () => {
    const older = { REDIS_HOST: "old", REDIS_PORT: "7000" };
    expect(placeOf({ queueStore: "redis" }, older)).toBe("redis://old:7000");
    expect(placeOf({ queueStore: "redis" }, { REDIS_HOST: "old" })).toBe("redis://old:6379");
    expect(placeOf({ queueStore: "redis" }, { REDIS_PORT: "7000" })).toBe("redis://127.0.0.1:7000");
    expect(placeOf({ queueStore: "redis", redis: "redis://new" }, older)).toBe("redis://new:6379");
  });

  test("rejects invalid values without printing the password", () => {
    expect(refusal({ queueStore: "mongo" })).toContain("--queue-store must be one of embedded, redis");
    const said = refusal({ queueStore: "redis" }, { MUFAKAT_REDIS: "http://me:secret@cache" });
    expect(said).toContain("MUFAKAT_REDIS must be redis://");
    expect(said).not.toContain("secret");
  });
});

describe("a notice", () => {
  const said = (flags: NodeFlags, environment: Record<string, string> = {}) =>
    nodeConfiguration(flags, environment).notices.join("\n");

  test("is absent for an ordinary configuration", () => {
    expect(said({ peers: three })).toBe("");
  });

  test("warns of an even number of nodes", () => {
    expect(said({ peers: "node1=127.0.0.1:9001,node2=127.0.0.1:9002" })).toContain("an odd number is better");
  });

  test("does not warn of a tilde inside a path", () => {
    expect(said({ data: "/srv/~/locks" })).toBe("");
  });

  test("warns of an unused Redis address", () => {
    const notices = nodeConfiguration({}, { REDIS_HOST: "x", REDIS_PORT: "1" }).notices;
    expect(notices).toHaveLength(1);
    expect(notices[0]).toContain("REDIS_HOST is set but unused");
    expect(said({ queueStore: "redis" }, { REDIS_HOST: "x" })).toBe("");
  });

  test("warns of a loopback Redis when peers are remote", () => {
    const peers = "node1=10.0.0.1:9001,node2=10.0.0.2:9001,node3=10.0.0.3:9001";
    const flags = { peers, insecure: true, peerListen: "0.0.0.0:9001", queueStore: "redis" };
    expect(said(flags)).toContain("redis://127.0.0.1:6379 is a loopback address");
    expect(said({ ...flags, redis: "redis://10.0.0.9" })).toBe("");
  });

  test("names an unknown variable", () => {
    expect(said({}, { MUFAKAT_HOST: "x" })).toContain("MUFAKAT_HOST is not a setting");
  });

  test("warns when the node does not listen on its peer address", () => {
    const peers = "node1=alpha:9001,node2=beta:9001,node3=gamma:9001";
    expect(said({ peers, insecure: true })).toContain("listens for them on loopback");
  });
});

describe("a start is refused for", () => {
  const cases: readonly [what: string, flags: NodeFlags, sentence: string | RegExp][] = [
    ["an address without a port", { listen: "127.0.0.1" }, "--listen must be HOST:PORT"],
    ["an IPv6 address without brackets", { listen: "::1:8001" }, "--listen must be HOST:PORT"],
    ["a port beyond 65535", { listen: "127.0.0.1:65536" }, "--listen must have a port from 0 to 65535"],
    ["a client port that leaves no peer port", { listen: "127.0.0.1:65000" }, "choose a port up to 64535"],
    ["a client address beyond loopback", { listen: "0.0.0.0:8001" }, /^--listen opens 0\.0\.0\.0:8001 to .*--insecure/],
    ["a peer address beyond loopback", { peerListen: "10.1.2.3:9001" }, /^--peer-listen opens 10\.1\.2\.3:9001 to/],
    ["a peer on another machine", { peers: "node1=127.0.0.1:9001,node2=b:9002,node3=c:9003" }, "--peers has node2"],
    ["a host with a port", { hosts: "locks,locks.example:80" }, "--hosts must be names without ports, such as"],
    ["a wildcard address to advertise", { advertise: "0.0.0.0:8001" }, "--advertise must be an address"],
    ["an id listed twice", { peers: `${three},node2=127.0.0.1:9004` }, "--peers lists node2 twice"],
    ["an address listed twice", { peers: `${three},node4=127.0.0.1:9002` }, "node2 and node4 the same address"],
    ["a node id that is not listed", { id: "node9", peers: three }, "does not list this node node9"],
    ["an entry without an id", { peers: "127.0.0.1:9001" }, "--peers must list ID=HOST:PEERPORT"],
    ["an empty list", { peers: " , " }, "--peers lists no node"],
    ["a wildcard peer address", { peers: "node1=0.0.0.0:9001" }, "the wildcard address 0.0.0.0"],
    [
      "a peer port that the node does not listen on",
      { peers: "node1=127.0.0.1:7001" },
      "give --peer-listen 127.0.0.1:7001",
    ],
    ["an id with invalid characters", { id: "a/b" }, "--id must use a name"],
    ["an empty cluster name", { cluster: "" }, "--cluster must use a name"],
    ["a directory without a path", { data: "" }, "--data must be the path of a directory"],
    ["an id that is too long", { id: "a".repeat(65) }, "--id must use a name"],
    ["a heartbeat that is not a number", { heartbeatMs: "fast" }, "--heartbeat-ms must be a whole number from 5 to"],
    ["a negative heartbeat", { heartbeatMs: "-5" }, "--heartbeat-ms must be a whole number"],
    ["elections within three heartbeats", { heartbeatMs: "200", electionTimeoutMs: "300" }, "set it to 600 or more"],
  ];

  test.each(cases)("%s", (_what, flags, sentence) => {
    const said = refusal(flags);
    expect(said).toMatch(sentence);
    expect(said).toEndWith(".");
    expect(said).not.toContain("\n");
  });

  test("more nodes than a cluster may have", () => {
    const peers = Array.from({ length: 8 }, (_, index) => `node${index + 1}=127.0.0.1:${9001 + index}`).join(",");
    expect(refusal({ peers })).toContain("lists 8 nodes: a cluster has at most 7");
  });

  test("an invalid variable, which the message names", () => {
    expect(refusal({}, { MUFAKAT_LISTEN: "x" })).toStartWith("MUFAKAT_LISTEN must be");
    expect(refusal({}, { MUFAKAT_INSECURE: "maybe" })).toStartWith("MUFAKAT_INSECURE must be true or false");
    expect(refusal({}, { PORT: "http" })).toStartWith("PORT must have a port");
    expect(refusal({}, { NODE_ID: "node9", ALL_NODES: "http://localhost:8001" })).toStartWith(
      "ALL_NODES does not list",
    );
  });
});

describe("a non-loopback address", () => {
  test("is allowed with --insecure", () => {
    const peers = "node1=10.0.0.1:9001,node2=10.0.0.2:9001,node3=10.0.0.3:9001";
    const made = configure({ listen: "0.0.0.0:8001", peers, insecure: true });
    expect(made).toMatchObject({ insecure: true, peerListen: { host: "0.0.0.0", port: 9001 } });
    expect(made.advertise).toEqual({ host: "10.0.0.1", port: 8001 });
  });

  test.each(["127.0.0.1:1", "127.9.9.9:1", "[::1]:1", "localhost:1"])("is not %s", (listen) => {
    expect(configure({ listen }).insecure).toBe(false);
  });

  test.each(["0.0.0.0:1", "[::]:1", "128.0.0.1:1", "localhost.example:1", "1270.0.1:1"])("is %s", (listen) => {
    expect(refusal({ listen })).toContain("--insecure");
  });
});

test.each(["5min", "-1", "2592001"])(
  "--stop-wait %s is refused with the other settings, so --check sees it",
  (text) => {
    expect(refusal({}, { MUFAKAT_STOP_WAIT: text })).toContain("MUFAKAT_STOP_WAIT");
  },
);
