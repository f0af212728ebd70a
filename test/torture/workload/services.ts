import { Prng } from "../../../src/kernel/prng.ts";
import type { History } from "../history.ts";
import type { Hosts } from "../hosts.ts";
import type { Recovery } from "../recovery.ts";
import type { Load } from "./kinds.ts";
import { PushApplication } from "./pushes.ts";

export interface ServiceOptions {
  readonly load: readonly Load[];
  readonly urls: readonly string[];
  readonly history: History;
  readonly hosts: Hosts;
  readonly seed: number;
  /** Whether the nodes can reach a server on this process's loopback. Nodes in namespaces cannot. */
  readonly isReachable: boolean;
  /** Time is virtual, so a load may wait for minutes. */
  readonly isSimulated: boolean;
}

/** The applications that run through the faults, and must finish their work afterwards. */
export interface Services extends AsyncDisposable {
  finish(recovery: Recovery): Promise<void>;
}

export async function startServices({ load, urls, history, seed, isReachable }: ServiceOptions): Promise<Services> {
  const isPushing = load.includes("push") && isReachable;
  const push = isPushing ? await new PushApplication(urls, history, new Prng(seed)).start() : undefined;
  return {
    async finish(recovery) {
      if (push !== undefined) await recovery.pushesAreDone(push);
    },
    async [Symbol.asyncDispose]() {
      await push?.[Symbol.asyncDispose]();
    },
  };
}
