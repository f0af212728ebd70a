import { join } from "node:path";
import { createInterface } from "node:readline";
import { Readable } from "node:stream";
import { cleanEnvironment } from "../../../support/cluster/process-cluster.ts";
import { TcpProxy } from "../../../support/cluster/tcp-proxy.ts";
import type { TellerFaultRecord } from "../../history.ts";
import type { Programs, ServiceContext } from "../service.ts";
import type { TellerOptions } from "./teller.ts";
import type { TellerSettings } from "./teller-main.ts";

const CALM_MS = 6_000;
const FAULT_MS = 3_000;
const POLL_MS = 20;

interface Options extends Pick<TellerOptions, "concurrency" | "onCommitted"> {
  readonly name: string;
  /** Lets the teller reach the nodes only through proxies, so that it can be cut off. */
  readonly isProxied: boolean;
}

/**
 * Runs a teller in a real process until the programs stop, and kills it, pauses it and cuts it off meanwhile.
 *
 * @throws if the process ends by itself
 */
export async function runTellerProcess(context: ServiceContext, programs: Programs, options: Options): Promise<void> {
  const { history, prng } = context;
  const { name, isProxied, concurrency, onCommitted } = options;
  const targets = isProxied ? context.urls.map((url) => new URL(url)) : [];
  const proxies = targets.map(({ hostname, port }) => new TcpProxy(hostname, Number(port)));
  using closing = new DisposableStack();
  for (const proxy of proxies) closing.defer(() => proxy.close());
  const urls = isProxied ? proxies.map(({ port }) => `http://127.0.0.1:${port}`) : context.urls;
  const start = () => new TellerProcess({ urls, discover: !isProxied, seed: prng.uint32(), concurrency }, onCommitted);
  const faults = isProxied ? (["cut", "pause", "kill"] as const) : (["pause", "kill"] as const);
  let teller = start();
  try {
    for (let round = 0; ; round++) {
      await programs.sleep((0.2 + prng.next()) * CALM_MS);
      // On a busy machine, the faults would otherwise leave a teller no time to start.
      for (const { commits } = teller; teller.commits === commits && !programs.isStopping;) await Bun.sleep(POLL_MS);
      if (programs.isStopping) return;
      const fault = faults[round % faults.length]!;
      const from_us = history.nowUs();
      if (fault === "kill") await teller.kill();
      else if (fault === "pause") teller.child.kill("SIGSTOP");
      else for (const proxy of proxies) proxy.block();
      await programs.sleep(prng.next() * FAULT_MS);
      if (fault === "kill") teller = start();
      else if (fault === "pause") teller.child.kill("SIGCONT");
      else for (const proxy of proxies) proxy.heal();
      history.add<TellerFaultRecord>({ type: "teller-fault", fault, teller: name, from_us, to_us: history.nowUs() });
    }
  } finally {
    await teller.kill();
  }
}

class TellerProcess {
  readonly child: Bun.Subprocess<"pipe", "pipe", "inherit">;
  commits = 0;
  private readonly reading: Promise<void>;
  /** A paused process would not notice the end of its input. */
  private readonly onExit = () => this.child.kill("SIGKILL");

  constructor(settings: TellerSettings, onCommitted: TellerOptions["onCommitted"]) {
    this.child = Bun.spawn([process.execPath, join(import.meta.dir, "teller-main.ts"), JSON.stringify(settings)], {
      env: cleanEnvironment(),
      stdio: ["pipe", "pipe", "inherit"],
    });
    process.on("exit", this.onExit);
    this.reading = this.read(onCommitted);
  }

  async kill(): Promise<void> {
    this.child.kill("SIGKILL");
    await Promise.all([this.child.exited, this.reading]);
    process.removeListener("exit", this.onExit);
    if (this.child.exitCode !== null)
      throw new Error(`A teller has exited by itself, with code ${this.child.exitCode}.`);
  }

  private async read(onCommitted: TellerOptions["onCommitted"]): Promise<void> {
    for await (const line of createInterface(Readable.from(this.child.stdout))) {
      const [number, version] = line.split(" ");
      this.commits++;
      onCommitted(Number(number), Number(version));
    }
  }
}
