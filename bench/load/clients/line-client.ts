import { createInterface } from "node:readline";
import { Readable } from "node:stream";
import { cleanEnvironment } from "../../../test/support/cluster/process-cluster.ts";
import type { Stage } from "../rounds/stage.ts";

/** Starts a load generator in another language, which answers each line of JSON with one. It lives as long as the stage. */
export function startLineClient<Reply>(
  stage: Stage,
  command: readonly string[],
  variables: Readonly<Record<string, string>> = {},
): (request: unknown) => Promise<Reply> {
  const env = { ...cleanEnvironment(), ...variables };
  const child = Bun.spawn([...command], { env, stdio: ["pipe", "pipe", "inherit"] });
  stage.clients.defer(() => child.kill());
  const replies = createInterface(Readable.from(child.stdout))[Symbol.asyncIterator]();
  return async (request) => {
    await child.stdin.write(`${JSON.stringify(request)}\n`);
    await child.stdin.flush();
    const { value, done } = await replies.next();
    if (done === true) throw new Error(`The client ${command.join(" ")} has ended.`);
    return JSON.parse(value) as Reply;
  };
}
