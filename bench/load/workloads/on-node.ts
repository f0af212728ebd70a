import { existsSync } from "node:fs";
import { join } from "node:path";
import { cleanEnvironment } from "../../../test/support/cluster/process-cluster.ts";
import type { Stage } from "../rounds/stage.ts";
import { type Load, ours, type Sample, type Workload } from "../rounds/workload.ts";
import { loopbackUrl } from "../servers/cluster.ts";
import { CONNECTION_SINCE, threeNodes } from "../servers/mufakat.ts";

type Run = (name: string, size: number, seconds: number) => Promise<Sample>;

/** Starts the `node` on the PATH with the library that the stage's checkout has built. It lives as long as the stage. */
export async function startClient(stage: Stage, transport?: "http"): Promise<Run> {
  const library = join(stage.checkout, "dist/npm/library/client");
  if (!existsSync(library)) throw new Error(`${library} is missing: run \`npm run prepare\` in ${stage.checkout}`);
  const entrypoints = [join(import.meta.dir, "../clients/library.ts")];
  const { outputs } = await Bun.build({ entrypoints, outdir: stage.newDirectory(), naming: "loads.mjs" });
  // Older versions have no entry for Node, and were fastest with the `ws` package.
  const options = existsSync(join(library, "node.js"))
    ? JSON.stringify({ transport })
    : '{ WebSocket: (await import("ws")).WebSocket }';
  const program = `
    import { createInterface } from "node:readline";
    import { connect } from "mufakat";
    import * as loads from ${JSON.stringify(outputs[0]?.path)};
    const client = connect(${JSON.stringify((await threeNodes(stage)).ports.map(loopbackUrl))}, ${options});
    for await (const line of createInterface(process.stdin)) {
      const [name, size, seconds] = JSON.parse(line);
      console.log(JSON.stringify(await loads[name](client, size, seconds)));
    }
    await client.close();`;
  const child = Bun.spawn(["node", "--input-type=module", "--eval", program], {
    cwd: stage.checkout,
    env: cleanEnvironment(),
    stdio: ["pipe", "pipe", "inherit"],
  });
  stage.clients.defer(() => child.kill());
  const replies = child.stdout.getReader();
  return async (...request) => {
    await child.stdin.write(`${JSON.stringify(request)}\n`);
    await child.stdin.flush();
    const { value } = await replies.read();
    if (value === undefined) throw new Error("The client under Node has ended.");
    return JSON.parse(Buffer.from(value).toString()) as Sample;
  };
}

function onNode(name: string, title: string, ...request: [load: string, size: number]): Workload {
  const load: Load = async (stage, seconds) =>
    (await stage.once("the client under Node", () => startClient(stage)))(...request, seconds);
  return { name, title, unit: "/s", contenders: [ours("under Node", load, { since: CONNECTION_SINCE })] };
}

export const nodeWorkloads: readonly Workload[] = [
  onNode("node-locks", "lock + unlock, 64 outstanding, from the built package", "libraryPairs", 64),
  onNode("node-messages", "single messages, 64 outstanding, from the built package", "libraryMessages", 1),
];
