/**
 * `npm run openapi` runs every operation on a real cluster, saves the replies as examples and writes docs/openapi.json.
 */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { type ApiDocument, tourOf } from "../../test/support/http/api-tour.ts";
import { ProcessCluster, sourceProgram } from "../../test/support/cluster/process-cluster.ts";
import { root } from "./command.ts";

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
const examples = await tourOf(cluster.url(first), await documentOf(cluster.url(first)), cluster.adminToken);
// The example token is revoked, but a secret scanner would still report it.
let text = JSON.stringify(examples, null, 2).replace(/(mfk_\w{12}_)\w{64}/, "$1…");
for (const [index, { clientPort, peerPort }] of cluster.nodes.entries()) {
  text = text.replaceAll(String(clientPort), String(8001 + index)).replaceAll(String(peerPort), String(9001 + index));
}
writeFileSync(join(root, "src/api/examples.json"), `${text}\n`);

// Restart the node so that it loads the new examples.
await cluster.stop(first);
cluster.startNode(first);
await cluster.ready(first);
writeFileSync(join(root, "docs/openapi.json"), `${JSON.stringify(await documentOf(cluster.url(first)), null, 2)}\n`);
