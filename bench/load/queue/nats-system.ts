import { freePorts } from "../../../test/support/free-ports.ts";
import { askNode, type NodeSystem, type NodeView, type Place } from "../clusters/system.ts";

/**
 * NATS JetStream with file storage and default settings. It confirms a message once a majority has it in the page
 * cache, and calls fsync every two minutes, unless `syncsAlways` is set.
 */
export class NatsSystem implements NodeSystem {
  readonly name = "NATS JetStream";
  /** Ports of the monitoring endpoints, which report the leader. */
  private readonly pages: readonly number[];

  constructor(
    private readonly program: readonly string[],
    size: number,
    private readonly syncsAlways: boolean,
  ) {
    this.pages = freePorts(size);
  }

  command(places: readonly Place[], index: number): string[] {
    const { host, clientPort, peerPort, directory } = places[index] as Place;
    const routes = places.map((place) => `nats://${place.host}:${place.peerPort}`);
    return [
      ...this.program,
      ...(this.syncsAlways ? ["--config", `${import.meta.dir}/nats-sync.conf`] : []),
      ...["--name", `node${index + 1}`, "--addr", host, "--port", String(clientPort)],
      ...["--http_port", String(this.pages[index])],
      ...["--cluster_name", "bench", "--cluster", `nats://${host}:${peerPort}`, "--routes", routes.join(",")],
      ...["--jetstream", "--store_dir", directory],
    ];
  }

  /** Reports the meta group's leader. Streams elect their own. */
  async view(place: Place, index: number): Promise<NodeView | undefined> {
    const url = `http://${place.host}:${this.pages[index]}/jsz`;
    const page = await askNode<{ meta_cluster?: { leader?: string } }>(url, { method: "GET" });
    if (page === undefined) return undefined;
    return { id: `node${index + 1}`, leader: page.meta_cluster?.leader };
  }

  async prepare({ host }: Place): Promise<void> {
    if (!this.syncsAlways) return;
    const page = (await (await fetch(`http://${host}:${this.pages[0]}/jsz`)).json()) as {
      config?: { sync_always?: boolean };
    };
    if (page.config?.sync_always !== true) throw new Error("NATS did not apply `sync_interval: always`");
  }
}
