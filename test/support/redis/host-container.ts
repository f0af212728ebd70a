import { GenericContainer, getContainerRuntimeClient, Wait } from "testcontainers";
import { configureTestcontainers, hasDocker, redisImage } from "../containers/docker.ts";

/** A server that has been started. */
export interface Running {
  signal(signal: NodeJS.Signals): Promise<void>;
  kill(): Promise<void>;
}

let image: string | false | undefined;

/** The image of Redis, or false where no container can share the loopback addresses of this machine. */
export function hostImage(): string | false {
  if (image !== undefined) return image;
  image = process.platform === "linux" && hasDocker() && redisImage();
  if (image !== false) configureTestcontainers();
  return image;
}

/**
 * Runs `redis-server` on the host's network, where the addresses that it announces work for servers and tests alike.
 *
 * @param folders the container sees them under the same paths
 */
export async function runInContainer(
  name: string,
  inputs: readonly string[],
  folders: readonly string[],
): Promise<Running> {
  const container = await new GenericContainer(name)
    .withEntrypoint(["redis-server"])
    .withCommand([...inputs])
    .withNetworkMode("host")
    .withUser(`${process.getuid?.()}:${process.getgid?.()}`)
    .withBindMounts(folders.map((folder) => ({ source: folder, target: folder })))
    .withWaitStrategy(Wait.forLogMessage(/ is starting /))
    .start();
  const handle = (await getContainerRuntimeClient()).container.getById(container.getId());
  return {
    signal: async (signal) => void (await handle.kill({ signal })),
    kill: async () => void (await handle.remove({ force: true, v: true })),
  };
}
