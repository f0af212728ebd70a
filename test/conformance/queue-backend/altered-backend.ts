import type { QueueBackend } from "../../../src/node/server/features/queues/backend.ts";

/** Wraps a backend and overrides some of its methods. */
export function alteredBackend(backend: QueueBackend, changes: Partial<QueueBackend>): QueueBackend {
  return new Proxy(backend, {
    get(target, name) {
      const own: unknown = Reflect.get(changes, name) ?? Reflect.get(target, name);
      return typeof own === "function" ? (own.bind(target) as unknown) : own;
    },
  });
}
