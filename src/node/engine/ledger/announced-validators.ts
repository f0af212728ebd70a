import type { ReplicaId } from "../../../core/raft/types.ts";
import type { Engine } from "../engine.ts";

/**
 * For each peer that has announced itself as a validator, whether it signs. A disconnect removes a `true` entry, and
 * keeps a `false` one.
 */
export type AnnouncedValidators = ReadonlyMap<ReplicaId, boolean>;

/** Keeps the returned map current. A node without a ledger needs it too, to forward submits and to take backups. */
export function watchValidators(engine: Pick<Engine, "addComponent">): AnnouncedValidators {
  const validators = new Map<ReplicaId, boolean>();
  engine.addComponent({
    messageTypes: ["validator"],
    receive(peer, { signs }) {
      validators.set(peer, signs);
    },
    disconnected(peer) {
      if (validators.get(peer) === true) validators.delete(peer);
    },
  });
  return validators;
}
