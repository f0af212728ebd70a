/**
 * The gateway's entry point for serverless platforms, which expect a default export with `fetch`.
 * docs/operating/proxies.md lists its variables.
 */
import { createGateway } from "./gateway.ts";

const list = (name: string): string[] => (process.env[name] ?? "").split(",").filter((item) => item !== "");
const nodes = list("GATEWAY_NODES");
const token = process.env["GATEWAY_TOKEN"] ?? "";
if (nodes.length === 0 || token === "") {
  throw new Error(
    "Set GATEWAY_NODES to a list of node addresses (https://10.0.0.1:8001,…) and GATEWAY_TOKEN to a secret.",
  );
}

const clusterToken = process.env["GATEWAY_CLUSTER_TOKEN"]?.trim() || undefined;
const gateway = createGateway({ nodes, token, clusterToken, hosts: list("GATEWAY_HOSTS") });

// oxlint-disable-next-line import/no-default-export -- these platforms look for it
export default { fetch: (request: Request) => gateway.fetch(request) };
