import { Redis } from "ioredis";
import { freePorts } from "../../../test/support/free-ports.ts";
import type { Stage } from "../rounds/stage.ts";
import { HOST } from "../servers/cluster.ts";

/** No persistence, or an append-only file that is synced before each reply. */
export type Persistence = "nothing" | "always";

/** Resolves with the port once the server answers. Give each contender its own, so that leftovers slow no other. */
export async function startRedis(stage: Stage, persistence: Persistence): Promise<number> {
  const [port = 0] = freePorts(1);
  const address = ["--bind", HOST, "--port", String(port)];
  const appendOnly = persistence === "nothing" ? ["no"] : ["yes", "--appendfsync", persistence];
  stage.spawn(["redis-server", ...address, "--dir", stage.newDirectory(), "--save", "", "--appendonly", ...appendOnly]);
  const redis = new Redis({ host: HOST, port });
  // ioredis reconnects until the server listens.
  redis.on("error", () => {});
  await redis.ping();
  redis.disconnect();
  return port;
}
