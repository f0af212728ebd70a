import { assert, unreachable } from "../../../core/kernel/assert.ts";
import { LEVEL_0_4 } from "../../../core/kernel/feature-level.ts";
import type { GroupId, ReplicaId } from "../../../core/raft/types.ts";
import type { SnapshotStore } from "../../../core/wal/snapshot-store.ts";
import type { GroupServices } from "../consensus/group-services.ts";
import type { SnapshotMade } from "../snapshots/snapshot-maker.ts";
import type { CutMessage } from "./cut-messages.ts";
import type { CutPorts } from "./cut-ports.ts";
import { Cut, type CutDone, type CutGroup } from "./cut.ts";
import { GroupPauses } from "./group-pauses.ts";
import { KeptSnapshots } from "./kept-snapshots.ts";

type CutServices = Pick<GroupServices, "self" | "features" | "isConnected" | "send" | "wake"> & Pick<CutPorts, "group">;

/** A cut, as the backup that has started it sees it. */
export interface OpenCut {
  readonly id: number;
  /** Releases the cut's pauses and snapshots on all nodes. */
  end(): void;
}

/**
 * A node's part in *cuts*, which give a backup one snapshot of each group, all of the same moment (rule M3). The node
 * may lead one {@link Cut} of its own, pause the groups that it leads, and keep snapshots.
 */
export class Cuts {
  private readonly ports: CutPorts;
  private readonly kept: KeptSnapshots;
  private readonly pauses: GroupPauses;
  private own: Cut | undefined;
  /** The messages that this node has sent to itself. */
  private readonly looped: CutMessage[] = [];

  constructor(
    private readonly services: CutServices,
    store: Pick<SnapshotStore, "pin">,
  ) {
    const { self } = services;
    const reaches = (node: ReplicaId): boolean =>
      node === self || (services.isConnected(node) && services.features.knows(node, LEVEL_0_4));
    this.ports = {
      self,
      group: (group) => services.group(group),
      reaches,
      send: (to, cut, group, step) => {
        const message: CutMessage = { type: "cut", cut, group, ...step };
        if (to === self) this.looped.push(message);
        else if (reaches(to)) services.send(to, message);
      },
    };
    this.kept = new KeptSnapshots(store);
    this.pauses = new GroupPauses(this.ports, this.kept);
  }

  /** Whether a pause or a confirmation may time out, so that ticks must be frequent. */
  get isBusy(): boolean {
    return this.pauses.isBusy || this.own?.isBusy === true;
  }

  /** Starts a cut, and ends this node's previous one. Calls `done` in a later turn, unless the cut is ended first. */
  start(groups: readonly CutGroup[], pauseMs: number, done: CutDone): OpenCut {
    const control = this.services.group(0);
    assert(control !== undefined, "a node hosts the control group");
    this.own?.end();
    // The identity is unique to this process, so no message of another node's cut or of an earlier process matches.
    const id = (this.own?.id ?? Math.floor(control.ingress.identity / 2)) + 1;
    const cut = new Cut(id, groups, pauseMs, this.ports, this.kept, done);
    this.own = cut;
    this.services.wake();
    const end = (): void => {
      cut.end();
      this.services.wake();
    };
    return { id, end };
  }

  /** Provides the snapshot that this node keeps for a cut. Calls `done` once; the snapshot is pinned during the call. */
  snapshot(cut: number, group: GroupId, done: SnapshotMade): void {
    this.kept.snapshot(cut, group, done);
    this.services.wake();
  }

  receive(peer: ReplicaId, message: CutMessage, nowMs: number): void {
    switch (message.step) {
      case "pause":
        return this.pauses.pause(peer, message, nowMs);
      case "resume":
        return this.pauses.resume(message, nowMs);
      case "keep":
        return this.kept.keep(message.cut, message.group, nowMs);
      case "drop":
        this.pauses.drop(message);
        return this.kept.drop(message.cut, message.group);
      case "paused":
      case "confirmed":
      case "refused":
        if (this.own?.isBusy === true) this.own.heard(peer, message, nowMs);
        return;
      default:
        unreachable(message);
    }
  }

  /** Call before the groups propose, so that the requests which a pause has held precede the next time entry. */
  turn(nowMs: number): void {
    if (this.isBusy || this.own !== undefined) this.advance(nowMs);
    this.kept.sweep(nowMs);
  }

  private advance(nowMs: number): void {
    do {
      for (const message of this.looped.splice(0)) this.receive(this.services.self, message, nowMs);
      this.pauses.turn(nowMs);
      this.own?.turn(nowMs);
    } while (this.looped.length > 0);
  }
}
