import { createInterface } from "node:readline";
import { Readable } from "node:stream";
import { cleanEnvironment } from "../../../test/support/cluster/process-cluster.ts";
import type { Stage } from "../rounds/stage.ts";

export interface LineClient<Reply> {
  readonly pid: number;
  /** @throws if the process has ended, or answers with an `error` */
  ask(request: unknown): Promise<Reply>;
}

/** Starts a process that answers each line of JSON with one. It lives as long as the stage. */
export function startLineClient<Reply>(
  stage: Stage,
  command: readonly string[],
  variables: Readonly<Record<string, string>> = {},
): LineClient<Reply> {
  const env = { ...cleanEnvironment(), ...variables };
  // A client's warning, such as that of a slow near cache, belongs beside the figures.
  const child = Bun.spawn([...command], { env, stdio: ["pipe", "pipe", process.stdout.fd] });
  stage.clients.defer(() => child.kill("SIGKILL"));
  if (stage.profiles !== undefined && command[0] === "node") {
    // The end of its input makes the client exit, and Node then writes the profile.
    stage.clients.defer(async () => void (await Promise.all([child.stdin.end(), child.exited])));
  }
  const replies = createInterface(Readable.from(child.stdout))[Symbol.asyncIterator]();
  return {
    pid: child.pid,
    async ask(request) {
      await child.stdin.write(`${JSON.stringify(request)}\n`);
      await child.stdin.flush();
      const { value, done } = await replies.next();
      if (done === true) throw new Error(`The client has ended.\n${command.join(" ")}`);
      const reply = JSON.parse(value) as { readonly error?: string } | null;
      if (reply?.error !== undefined) throw new Error(reply.error);
      return reply as Reply;
    },
  };
}
