import { eventually } from "../../../test/support/eventually.ts";
import { freePorts } from "../../../test/support/free-ports.ts";
import type { Stage } from "../rounds/stage.ts";
import { loopbackUrl } from "../servers/cluster.ts";

/** Starts one of this folder's HTTP servers, which put a peer behind mufakat's routes. Resolves with its port. */
export async function startRoutes(stage: Stage, file: string, ...inputs: (string | number)[]): Promise<number> {
  const [port = 0] = freePorts(1);
  const command = [process.execPath, `${import.meta.dir}/${file}`, String(port), ...inputs.map(String)];
  const server = stage.spawn(command, { NODE_ENV: "production" });
  await eventually(() => fetch(loopbackUrl(port)), { what: () => `${file} answers\n${stage.commandOutput(server)}` });
  return port;
}
