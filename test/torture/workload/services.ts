import { Prng } from "../../../src/core/kernel/prng.ts";
import { BurstApplication } from "./bursts/bursts.ts";
import { DrainApplication } from "./drains.ts";
import type { Load } from "./kinds.ts";
import { Pulses } from "./pulses.ts";
import { PushApplication } from "./pushes/pushes.ts";
import { RateLimitApplication } from "./rate-limits.ts";
import type { Service, ServiceContext } from "./service.ts";
import { Bank } from "./stores/bank.ts";
import { TopicApplication } from "./topics/topics.ts";

export interface ServiceOptions extends Omit<ServiceContext, "prng"> {
  readonly load: readonly Load[];
  readonly seed: number;
  /** Whether the nodes can reach a server on this process's loopback. Nodes in namespaces cannot. */
  readonly isReachable: boolean;
}

/** Starts the applications that run through the faults, and must finish their work afterwards. */
export async function startServices({ load: asked, seed, isReachable, ...place }: ServiceOptions): Promise<Service> {
  const load = asked.filter((each) => each !== "push" || isReachable);
  const seeds = new Prng(seed);
  const context = (): ServiceContext => ({ ...place, prng: new Prng(seeds.uint32()) });
  // Each has its context whether it runs or not, so that a seed makes the same choices with fewer loads.
  const [pulses, push, drain, rates, bursts] = [context(), context(), context(), context(), context()] as const;
  const [topics, stores] = [context(), context()] as const;
  const services: Service[] = [await Pulses.start(pulses, load)];
  if (load.includes("push")) services.push(await PushApplication.start(push));
  if (load.includes("drain")) services.push(await DrainApplication.start(drain));
  if (load.includes("rate-limits")) services.push(new RateLimitApplication(rates));
  if (load.includes("jobs")) services.push(new BurstApplication(bursts));
  if (load.includes("topics")) services.push(await TopicApplication.start(topics));
  if (load.includes("stores")) services.push(await Bank.open(stores));
  return {
    async finish(recovery) {
      await Promise.all(services.map((service) => service.finish(recovery)));
    },
    async [Symbol.asyncDispose]() {
      await Promise.all(services.map((service) => service[Symbol.asyncDispose]()));
    },
  };
}
