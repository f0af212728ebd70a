import { messageOf } from "../../core/kernel/thrown.ts";
import { httpRequest, tlsFault } from "../../node/server/plumbing/outgoing/http-request.ts";
import type { NodeTarget } from "../../node/server/plumbing/outgoing/node-client.ts";
import type { Environment } from "../../node/settings/settings.ts";
import { exitCode } from "../support/exit-code.ts";
import { caFlag, type TargetFlags, urlFlag } from "../support/definition/flags.ts";
import { nodeUrls } from "../support/cluster/node-url.ts";
import { clusterTarget, isLocal } from "../support/cluster/target.ts";
import { command, type CommandContext } from "../support/definition/command.ts";
import { health } from "../../api/cluster.ts";
import { parseReply } from "../../api/parse-reply.ts";

const TIMEOUT_MS = 2_000;

export const healthcheckCommand = command({
  brief: "Check whether a node is alive",
  details: [
    "Requests /healthz, which needs no token. Intended for container health checks: without an address, it asks the " +
      "local node with or without TLS, and accepts any certificate.",
    "Of a list it checks only the first address, because another node's answer would hide a dead one. " +
      '"mufakat status" checks the cluster.',
  ],
  json: "{url, alive, reason}, on standard output even on failure",
  exitCodes: "0 alive, 1 unhealthy or unreachable",
  flags: { url: urlFlag, ca: caFlag },
  async run(context) {
    const environment = { ...context.environment, MUFAKAT_TOKEN: undefined, MUFAKAT_TOKEN_FILE: undefined };
    const { url, problem, isForeign } = await (isLocal(context.flags, environment) && context.flags.ca === undefined
      ? checkLocal(environment)
      : checkHealth(namedNode(context, environment)));
    if (isForeign === true) context.warn(`${url} does not answer as a node does, so it may be another program.`);
    const text = problem === undefined ? `${url} is alive\n` : `${url} ${problem}\n`;
    context.print({ url, alive: problem === undefined, reason: problem ?? null }, text);
    context.process.exitCode = problem === undefined ? exitCode.ok : exitCode.failure;
  },
});

function namedNode(context: CommandContext<TargetFlags>, environment: Environment): NodeTarget {
  const {
    urls: [url = "", ...others],
    ca,
  } = clusterTarget(context.flags, environment);
  if (others.length > 0 && !context.json) {
    context.process.stderr.write(`mufakat: only ${url} is checked: "mufakat status" checks the cluster.\n`);
  }
  return { url, ca };
}

interface Health {
  readonly url: string;
  /** Undefined if the node is alive. */
  readonly problem: string | undefined;
  /** The status was 200, but the body is not that of a node. */
  readonly isForeign?: boolean;
  readonly mayNeedTls?: boolean;
}

/**
 * Tries HTTP first and then HTTPS, because this command cannot see the node's flags. It accepts any certificate,
 * because the node's certificate need not name a loopback address.
 */
async function checkLocal(environment: Environment): Promise<Health> {
  const [url = ""] = nodeUrls(undefined, environment);
  const plain = await checkHealth({ url });
  return plain.mayNeedTls === true ? checkHealth({ url: url.replace("http:", "https:") }, false) : plain;
}

async function checkHealth({ url, ca }: NodeTarget, rejectUnauthorized: boolean = true): Promise<Health> {
  try {
    const { status, body } = await httpRequest("GET", `${url}/healthz`, {
      timeoutMs: TIMEOUT_MS,
      ca,
      rejectUnauthorized,
    });
    if (status !== 200) return { url, problem: `is not healthy: it answered ${status}` };
    return { url, problem: undefined, isForeign: !parseReply(health.output, body).success };
  } catch (error) {
    const fault = tlsFault(url, error)?.slice(url.length + 1);
    return { url, problem: fault ?? `does not answer: ${messageOf(error)}`, mayNeedTls: fault !== undefined };
  }
}
