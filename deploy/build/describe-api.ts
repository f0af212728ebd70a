/**
 * `npm run openapi` runs every operation on a real cluster, saves the replies of new and changed operations as examples,
 * and writes docs/openapi.json. `RENEW` may list further operations whose examples are replaced, separated by commas.
 */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type ApiDocument, tourOf } from "../../test/support/http/api-tour.ts";
import { ProcessCluster, sourceProgram } from "../../test/support/cluster/process-cluster.ts";
import { root } from "./command.ts";
import { type Recording, stableExamples } from "./stable-examples.ts";

const EXAMPLES = join(root, "src/api/examples.json");
const DOCUMENT = join(root, "docs/openapi.json");
const committed: Recording = {
  document: JSON.parse(readFileSync(DOCUMENT, "utf8")),
  examples: JSON.parse(readFileSync(EXAMPLES, "utf8")),
};

async function documentOf(url: string): Promise<ApiDocument> {
  return (await (await fetch(`${url}/openapi.json`)).json()) as ApiDocument;
}

await using cluster = await ProcessCluster.start({
  size: 3,
  program: sourceProgram,
  ledger: true,
  tokens: "require",
  flags: ["--chaos", "--push-to=http://127.0.0.1:3000"],
});
const [first = ""] = cluster.ids;
const document = await documentOf(cluster.url(first));
const recorded = await tourOf(cluster.url(first), document, cluster.adminToken);
// The example token is revoked, but a secret scanner would still report it.
let text = JSON.stringify(recorded).replace(/(mfk_\w{12}_)\w{64}/, "$1…");
for (const [index, { clientPort, peerPort }] of cluster.nodes.entries()) {
  text = text.replaceAll(String(clientPort), String(8001 + index)).replaceAll(String(peerPort), String(9001 + index));
}
const renewed = process.env["RENEW"]?.match(/[^\s,]+/g) ?? [];
const examples = stableExamples(committed, { document, examples: JSON.parse(text) }, renewed);
writeFileSync(EXAMPLES, `${JSON.stringify(examples, null, 2)}\n`);

// Restart the node so that it loads the new examples.
await cluster.stop(first);
cluster.startNode(first);
await cluster.ready(first);
writeFileSync(DOCUMENT, `${JSON.stringify(await documentOf(cluster.url(first)), null, 2)}\n`);
