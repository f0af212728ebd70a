/* A node's settings from each source. The cases only parse: none starts a node or dials an address. */
import { join } from "node:path";
import { CliError } from "../../../src/cli/support/cli-error.ts";
import { parseHostPort } from "../../../src/node/settings/addresses.ts";
import { kebabCase, variableName } from "../../../src/node/settings/setting.ts";
import { nodeConfiguration, type NodeFlags } from "../../../src/node/settings/node-configuration.ts";
import { formatHostPort, type HostPort, readHostPort } from "../../../src/api/text/addresses.ts";
import { StartError } from "../../../src/core/kernel/start-error.ts";
import { bytesOf, stored, textOf } from "../inputs.ts";
import { assertSame, roundTrip, type Subject, type Target, unlessRefused } from "../target.ts";

/** No sample names a file for the node to read, because a mutated path could name any file. */
const SETTINGS: readonly Readonly<Record<string, string>>[] = [
  { id: "node1", listen: "127.0.0.1:8001", peers: "node1=127.0.0.1:9001,node2=[::1]:9002,node3=localhost:9003" },
  { cluster: "orders", heartbeatMs: "50", electionTimeoutMs: "500", logLevel: "warn", queueReplicas: "5" },
  { listen: "0.0.0.0:8001", insecure: "true", advertise: "node1.example:80", hosts: "a.example,b.example" },
  { queueStore: "redis", redis: "rediss://user:p%40ss@redis.example:6380/2", cacheStore: "redis" },
  { join: "http://127.0.0.1:8002", cacheOrigin: "https://origin.example/{key}", cacheMib: "64", peerTls: "off" },
];
const LEGACY = {
  NODE_ID: "node1",
  ALL_NODES: "http://node1:8001,http://node2:8001",
  MUFAKAT_INSECURE: "1",
  MUFAKAT_QUEUE_STORE: "redis",
  REDIS_HOST: "redis",
  REDIS_PORT: "tcp://127.0.0.1:6379",
};

function configures(flags: NodeFlags, environment: Readonly<Record<string, string>>): boolean {
  const checked = unlessRefused([StartError, CliError], () => nodeConfiguration(flags, environment));
  if (checked === undefined) return false;
  const { listen, peerListen, advertise, members } = checked.configuration;
  for (const address of [listen, peerListen, advertise, ...(members?.values() ?? [])]) {
    assertSame(readHostPort(formatHostPort(address)), address, "an address changed in a round trip");
  }
  return true;
}

function linesOf(settings: Readonly<Record<string, string>>, nameOf = (name: string) => name): Uint8Array {
  return bytesOf(
    Object.entries(settings)
      .map(([name, value]) => `${nameOf(name)}=${value}`)
      .join("\n"),
  );
}

function settingsIn(input: Uint8Array): Record<string, string> {
  return Object.fromEntries([...textOf(input).matchAll(/^(\w+)=(.*)$/gm)].map(([, name, value]) => [name!, value!]));
}

function files(directory: string): Subject {
  const samples = SETTINGS.map(({ peers, ...others }) => {
    const lines = Object.entries(others).map(
      ([name, value]) => `${kebabCase(name)} = ${/^(\d+|true)$/.test(value) ? value : `"${value}"`}`,
    );
    const table = peers === undefined ? "" : `[peers] # all nodes\n${peers.replaceAll(/=([^,]+),?/g, ' = "$1"\n')}`;
    return bytesOf([...lines, table].join("\n"));
  });
  return {
    format: "text",
    samples,
    run: (input) => configures({ config: stored(join(directory, "node.toml"), input) }, {}),
  };
}

function flags(): Subject {
  return {
    format: "text",
    samples: SETTINGS.map((each) => linesOf(each)),
    run: (input) => configures(settingsIn(input), {}),
  };
}

function variables(): Subject {
  const samples = [...SETTINGS.map((each) => linesOf(each, variableName)), linesOf(LEGACY)];
  return { format: "text", samples, run: (input) => configures({}, settingsIn(input)) };
}

function addresses(): Subject {
  const codec = roundTrip<HostPort>({
    values: ["127.0.0.1", "::1", "2001:db8::7", "node-1.example"].map((host) => ({ host, port: 8001 })),
    encode: (address) => bytesOf(formatHostPort(address)),
    decode: (input) => parseHostPort(textOf(input), "--listen"),
    refusals: [StartError],
  });
  return { ...codec, format: "text" };
}

export const settingsTargets: readonly Target[] = [
  { name: "settings-file", weight: 5, open: files },
  { name: "settings-flags", weight: 10, open: flags },
  { name: "settings-environment", weight: 5, open: variables },
  { name: "addresses", weight: 30, open: addresses },
];
