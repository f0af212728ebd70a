/** The commands for the credentials of SQS clients. */
import { existsSync, mkdirSync } from "node:fs";
import { join } from "node:path";
import { z } from "zod";
import { parseReply } from "../../api/parse-reply.ts";
import { readCredentials } from "../../api/sqs/actions.ts";
import { StartError } from "../../core/kernel/start-error.ts";
import { messageOf } from "../../core/kernel/thrown.ts";
import { SQS_KEY_FILE } from "../../node/server/plumbing/base/configuration.ts";
import { httpRequest } from "../../node/server/plumbing/outgoing/http-request.ts";
import type { NodeTarget } from "../../node/server/plumbing/outgoing/node-client.ts";
import { SqsKey, writeSqsKey } from "../../node/server/features/sqs/key.ts";
import { writing } from "../../node/server/plumbing/tls/key-directory.ts";
import { checkWorkingDirectory } from "../../node/settings/working-directory.ts";
import { shellWord } from "../../api/text/shell-word.ts";
import { CliError } from "../support/cli-error.ts";
import { chooseNode } from "../support/cluster/choose-node.ts";
import { isApiCode } from "../support/cluster/cluster-client.ts";
import { clientCommand } from "../support/definition/client-command.ts";
import { command } from "../support/definition/command.ts";
import { switchFlag } from "../support/definition/flags.ts";
import { plain } from "../support/streams/output.ts";

const ANSWER_MS = 10_000;
const REGION = "us-east-1";
/** An SDK needs a key id and a secret even if the node ignores them. */
const PLACEHOLDER_KEY_PAIR = { access_key_id: "unused", secret_access_key: "unused" };
const Refusal = z.object({ error: z.object({ code: z.string(), message: z.string() }) });

export const envCommand = clientCommand({
  brief: "Print your token's SQS credentials as environment variables",
  details: [
    'Run it as: eval "$(mufakat token env)". The token is the one in MUFAKAT_TOKEN or --token-file, and the endpoint is the address in --url.',
    "Version 1 of the aws CLI ignores that endpoint: give each of its commands --endpoint-url.",
  ],
  json: "{AWS_ENDPOINT_URL_SQS, AWS_REGION, AWS_DEFAULT_REGION, AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_SESSION_TOKEN}",
  flags: { session: switchFlag("Send the token itself as the session token, which needs no sqs.key on the nodes") },
  async run(context) {
    const { session } = context.flags;
    const node = await chooseNode(context.target());
    const pair = session || node.token === undefined ? PLACEHOLDER_KEY_PAIR : await fetchKeyPair(node);
    const variables = {
      AWS_ENDPOINT_URL_SQS: node.url,
      AWS_REGION: REGION,
      AWS_DEFAULT_REGION: REGION,
      AWS_ACCESS_KEY_ID: pair.access_key_id,
      AWS_SECRET_ACCESS_KEY: pair.secret_access_key,
      AWS_SESSION_TOKEN: (session ? node.token : undefined) ?? null,
    };
    const lines = Object.entries(variables).map(([name, value]) =>
      value === null ? `unset ${name}\n` : plain`export ${name}=${shellWord(value)}\n`,
    );
    context.print(variables, lines.join(""));
  },
});

async function fetchKeyPair({ url, ...credentials }: NodeTarget): Promise<typeof PLACEHOLDER_KEY_PAIR> {
  const options = { ...credentials, timeoutMs: ANSWER_MS };
  const { status, body } = await httpRequest("GET", `${url}/sqs/credentials`, options).catch((error: unknown) => {
    throw new CliError("unreachable", `${url} did not answer: ${messageOf(error)}.`);
  });
  const pair = parseReply(readCredentials.output, body);
  if (pair.success) return pair.data;
  const { code = "", message = `${url} answered ${status}.` } = Refusal.safeParse(body).data?.error ?? {};
  throw new CliError(isApiCode(code) ? code : "unreachable", message);
}

export const sqsKeyCommand = command({
  brief: "Add the key for SQS secrets to a cluster that has none",
  details: [
    `Writes ${SQS_KEY_FILE} unless it exists, prints its fingerprint, and contacts no node. Put the file beside each ` +
      "node's access.json, and restart the nodes one at a time. A new key invalidates all earlier secrets.",
  ],
  json: "{sqs_key, fingerprint}",
  exitCodes: "0 success, 78 DIR cannot be written or its key is unusable",
  args: [{ brief: "Directory of the cluster's keys", placeholder: "DIR" }],
  run(context, directory) {
    checkWorkingDirectory(directory);
    const path = join(directory, SQS_KEY_FILE);
    writing(directory, () => {
      mkdirSync(directory, { recursive: true, mode: 0o700 });
      if (!existsSync(path)) writeSqsKey(path);
    });
    const fingerprint = SqsKey.read(path)?.fingerprint;
    if (fingerprint === undefined) throw new StartError(`${path} is empty: remove it, and run this command again.`);
    const text = plain`${path} has the fingerprint ${fingerprint}. Put it beside each node's access.json, and restart the nodes.\n`;
    context.print({ sqs_key: path, fingerprint }, text);
  },
});
