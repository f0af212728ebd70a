import { EventEmitter } from "node:events";

/** BullMQ's `RedisConnection` assigns this member in its constructor, before it connects. */
const MEMBER = "handleClientReady";

/**
 * Reports each connection to Redis that any copy of BullMQ is about to use. If the listener throws, so does BullMQ's
 * constructor. A bundled copy passes through no loader, but its classes still extend Node's `EventEmitter`.
 *
 * `handleClientReady` and `checkBlockingOptions` are private to BullMQ. The tests of `register` fail if a version
 * changes them.
 */
export function watchRedisConnections(onConnection: (connection: object) => void): void {
  Object.defineProperty(EventEmitter.prototype, MEMBER, {
    configurable: true,
    set(this: object, value: unknown) {
      Object.defineProperty(this, MEMBER, { value, configurable: true, enumerable: true, writable: true });
      if ("checkBlockingOptions" in this) onConnection(this);
    },
  });
}

/**
 * Reports each use of a `RedisConnection`. This finds the connections that were created before
 * {@link watchRedisConnections}.
 */
export function watchRedisUse(prototype: object, onUse: () => void): void {
  const original = Object.getOwnPropertyDescriptor(prototype, "client");
  if (original?.get === undefined) return;
  Object.defineProperty(prototype, "client", {
    get(this: object): unknown {
      onUse();
      return original.get?.call(this);
    },
  });
}
