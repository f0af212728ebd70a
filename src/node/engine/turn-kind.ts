/** Says how much a turn does. The engine chooses one of {@link turnKinds} when the turn begins. */
export interface TurnKind {
  /** Whether every group and component takes every step. Otherwise the turn is *routine*, and skips the idle ones. */
  readonly isFull: boolean;
  /** Whether the timers advance. */
  readonly isTick: boolean;
}

export const turnKinds: Readonly<Record<"routine" | "idleTick" | "full" | "busyTick" | "tidyTick", TurnKind>> = {
  /** Only heartbeats, reports or components asked for the turn. It visits the groups that a message reaches. */
  routine: { isFull: false, isTick: false },
  /** A tick is due, and the node is otherwise idle. */
  idleTick: { isFull: false, isTick: true },
  /** A request, a finished flush or any other message asked for the turn. */
  full: { isFull: true, isTick: false },
  /** A tick is due, and there is work. */
  busyTick: { isFull: true, isTick: true },
  /** A tick is due, and so is the housekeeping. */
  tidyTick: { isFull: true, isTick: true },
};
