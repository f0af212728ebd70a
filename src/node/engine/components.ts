import { assert } from "../../core/kernel/assert.ts";
import type { ReplicaId } from "../../core/raft/types.ts";
import type { JoinedFlush, LoopComponent } from "./loop-component.ts";
import type { ComponentMessage } from "./peer-messages.ts";
import type { TurnKind } from "./turn-kind.ts";

interface Attached {
  readonly component: LoopComponent;
  /** Whether the component has received a message in this turn. */
  hasReceived: boolean;
  isActive: boolean;
}

/** The engine's list of components. {@link LoopComponent} says when each method is called. */
export class Components {
  private list: readonly Attached[] = [];
  private readonly receivers = new Map<ComponentMessage["type"], Attached>();
  private areWoken = false;

  /** @returns a function that removes the component again */
  add(component: LoopComponent): () => void {
    const attached: Attached = { component, hasReceived: false, isActive: false };
    for (const type of component.messageTypes) {
      assert(!this.receivers.has(type), "only one component receives each type of message");
      this.receivers.set(type, attached);
    }
    this.list = [...this.list, attached];
    return () => {
      for (const [type, receiver] of this.receivers) if (receiver === attached) this.receivers.delete(type);
      this.list = this.list.filter((other) => other !== attached);
    };
  }

  get isBusy(): boolean {
    for (const { component } of this.list) if (component.isBusy === true) return true;
    return false;
  }

  /** Makes every component active in the next {@link turn}. */
  wake(): void {
    this.areWoken = true;
  }

  connected(peer: ReplicaId): void {
    for (const { component } of this.list) component.connected?.(peer);
  }

  disconnected(peer: ReplicaId): void {
    for (const { component } of this.list) component.disconnected?.(peer);
  }

  needsControlGroup(message: ComponentMessage): boolean {
    return this.receivers.get(message.type)?.component.needsControlGroup?.(message) === true;
  }

  /** Drops the message if this node does not run its component. */
  receive(peer: ReplicaId, message: ComponentMessage): void {
    const receiver = this.receivers.get(message.type);
    if (receiver === undefined) return;
    receiver.hasReceived = true;
    receiver.component.receive(peer, message);
  }

  tick(): void {
    for (const { component } of this.list) component.tick?.();
  }

  /** Decides which components are active in this turn, and runs them. */
  turn(kind: TurnKind, nowMs: number): void {
    const areAllActive = kind.isFull || this.areWoken;
    this.areWoken = false;
    for (const attached of this.list) {
      const { component, hasReceived } = attached;
      attached.isActive = areAllActive || hasReceived || (kind.isTick && component.isDue?.(nowMs) === true);
      attached.hasReceived = false;
      if (attached.isActive) component.turn?.();
    }
  }

  joinFlush(flush: JoinedFlush, nowMs: number): void {
    for (const { component, isActive } of this.list) if (isActive) component.joinFlush?.(flush, nowMs);
  }

  applied(): void {
    for (const { component } of this.list) component.applied?.();
  }
}
