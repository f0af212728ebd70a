import { chmodSync } from "node:fs";
import { dirname } from "node:path";
import { eventually } from "../../../test/support/eventually.ts";
import { freePorts } from "../../../test/support/free-ports.ts";
import { createDatabase } from "../../../test/support/postgres/postgres-server.ts";
import type { Stage } from "../rounds/stage.ts";

/** Resolves with the port of a server that syncs before each commit, once it is ready. */
export async function startPostgres(stage: Stage): Promise<number> {
  const [port = 0] = freePorts(1);
  const directory = stage.newDirectory();
  // The server may run as another user, which must reach its directory.
  chmodSync(dirname(directory), 0o711);
  const server = stage.spawn([...createDatabase(directory, port), "-c", "synchronous_commit=on"]);
  // The stage's SIGKILL would leave the server's shared memory behind.
  stage.clients.defer(async () => {
    server.kill("SIGQUIT");
    await server.exited;
  });
  const output = (): string => stage.commandOutput(server);
  await eventually(() => output().includes("ready to accept"), { what: () => `PostgreSQL to start\n${output()}` });
  return port;
}
