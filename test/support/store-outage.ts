import { connectionError } from "../../src/library/client/errors.ts";
import type { Cluster } from "../../src/library/client/index.ts";

const CALLS = new Set<PropertyKey>(["get", "read", "readMany", "set", "delete", "update", "commit"]);

interface Outage {
  isOn: boolean;
  /** Takes the place of the next commit, which then times out. */
  nextCommit?: ((commit: () => Promise<unknown>) => Promise<unknown>) | undefined;
}

/** A client whose calls to stores fail at once while `outage.isOn`, as they do after their timeout. */
export function withOutage(cluster: Cluster): { client: Cluster; outage: Outage } {
  const outage: Outage = { isOn: false };
  const failure = (): Promise<never> => Promise.reject(connectionError("http://node1", "timeout", "unknown"));
  const guard = <Target extends object>(target: Target, isTransaction: boolean): Target =>
    new Proxy(target, {
      get:
        (_, name) =>
        (...args: unknown[]) => {
          const call = (): unknown => Reflect.apply(Reflect.get(target, name) as () => unknown, target, args);
          if (isTransaction ? name !== "commit" : name === "transaction") return guard(call() as object, true);
          const { nextCommit } = outage;
          if (name === "commit" && nextCommit !== undefined) {
            outage.nextCommit = undefined;
            return nextCommit(async () => call()).then(failure);
          }
          return outage.isOn && CALLS.has(name) ? failure() : call();
        },
    });
  const store = (name: string) => guard(cluster.store(name), false);
  return { client: { ...cluster, store } as Cluster, outage };
}
