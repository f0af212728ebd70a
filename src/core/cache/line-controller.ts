import { assert, unreachable } from "../kernel/assert.ts";
import type { Change, Copy, Line, Outcome, Ownership } from "./line.ts";
import { type LineAction, type LineEvent, lineTable } from "./line-table.ts";
import { Lines, sizeOf } from "./lines.ts";
import { TrackingTable } from "./tracking-table.ts";
import type { Condition, FromHome, SentCopy } from "./messages.ts";
import { PackedLine } from "./packed-line.ts";
import type { PackedRef } from "./packed-entries.ts";
import type { CacheContext } from "./cache-context.ts";
import { type Grant, versionOf } from "./version.ts";

/**
 * Maximum evictions per step to free the cache's spare capacity again. One large value can displace thousands of small
 * ones.
 */
const MAX_EVICTIONS = 64;

/** A change in flight to the store. */
interface Saving {
  readonly line: Line;
  readonly change: Change;
  readonly version: string;
  readonly existed: boolean;
}

/** The result of a store write: applied, definitely not applied, or unknown. */
export type SaveResult = "saved" | "unsaved" | "unsure";

/**
 * The caching side of the protocol. It queues client requests on each line, serves them when the line's state allows,
 * and otherwise asks the key's home. Every state change follows {@link lineTable}. An event that would change or drop a
 * tracked value waits until {@link TrackingTable} has recalled it (rule C8).
 */
export class LineController {
  readonly lines: Lines;
  readonly tracking: TrackingTable;
  /** `writeBacks` counts the evictions that sent the value to its home first. */
  readonly counts = { invalidations: 0, evictions: 0, writeBacks: 0 };
  private readonly savings = new Map<number, Saving>();
  /** Lines whose requests wait until this node is again a member with a live lease. */
  private readonly stalled = new Set<Line>();

  constructor(private readonly context: CacheContext) {
    this.lines = new Lines(context.options.bounds);
    this.tracking = new TrackingTable(context, this.lines);
  }

  read(id: number, key: string): void {
    const line = this.lineOf(key);
    if (line.readers.length === 0) line.readers = [id];
    else line.readers.push(id);
    this.serve(line);
  }

  change(key: string, change: Change): void {
    const line = this.lineOf(key);
    if (line.changes.length === 0) line.changes = [change];
    else line.changes.push(change);
    this.serve(line);
  }

  /**
   * Cancels a request. @returns false if the request has completed or is in flight to the store, and so may take effect
   */
  cancel(id: number, key: string): boolean {
    const line = this.lines.get(key);
    if (line === undefined || this.savings.has(id)) return false;
    const before = line.readers.length + line.changes.length;
    line.readers = line.readers.filter((reader) => reader !== id);
    line.changes = line.changes.filter((change) => change.id !== id);
    const isFound = line.readers.length + line.changes.length < before;
    this.serve(line);
    return isFound;
  }

  /** Evicts a value on request, writing it back if it may be the only copy. @returns whether there was a value */
  giveUp(key: string): boolean {
    const line = this.lines.get(key);
    if (line?.copy === undefined || !isEvictable(line)) return false;
    const { isBacked } = this.context;
    // Without a backend the home keeps its copy, because other nodes rely on it after dropping theirs.
    if (!isBacked && this.context.isHome(key)) return true;
    if (this.tracking.recall(line)) this.evict(line);
    // A client's near cache has yet to drop its copy. With a backend, expire the line so that the next read reloads the
    // value. Without one, the line can stay.
    else if (isBacked) this.lines.expire(line);
    return true;
  }

  /**
   * Records that a client's near cache gets a copy, if the line still has `version`.
   *
   * @returns whether the client may keep the copy
   */
  track(key: string, version: string, clientId: number, ttlMs: number): boolean {
    const line = this.lines.get(key);
    if (line?.copy?.version !== version || !this.lines.isAtRest(line) || this.hasExpired(line)) return false;
    return this.context.isServing && !this.context.isLeaving && this.tracking.track(line, clientId, ttlMs);
  }

  /**
   * Called when no near cache can serve the line any more. Resumes the requests and the message that waited for this.
   */
  returned(line: Line): void {
    this.lines.setTracked(line, undefined);
    this.follow(line);
    const { postponed } = line;
    line.postponed = undefined;
    this.serve(line);
    if (postponed !== undefined) this.receive(postponed);
  }

  /** Writes lines back to their homes before this node leaves. @returns whether more may remain */
  sendHome(maxLines: number): boolean {
    for (let left = maxLines; left > 0; left--) {
      const line = this.lines.coldest(isEvictable);
      if (line === undefined) {
        if (!this.tracking.recallOldest()) return false;
      } else if (this.context.isBacked) this.remove(line);
      else this.step(line, "evict");
    }
    return true;
  }

  /**
   * Moves the cache's size limit towards `maxBytes`, evicting up to `maxLines` lines. The limit falls only as far as
   * lines have been evicted, so that no single write has to evict many.
   *
   * @returns whether more lines can be evicted at once
   */
  resize(maxBytes: number, maxLines: number): boolean {
    const { lines } = this;
    let left = maxLines;
    for (; left > 0 && lines.bytes > maxBytes; left--) {
      const victim = lines.firstToLeave ?? lines.coldest(isEvictable);
      if (victim === undefined && !this.tracking.recallOldest()) break;
      if (victim === undefined) continue;
      if (victim.state !== "SI") this.counts.evictions++;
      // A write-back would keep the value in memory, and add copies of it, until the key's home has answered.
      this.remove(victim);
    }
    lines.maxBytes = Math.max(maxBytes, lines.bytes);
    return left === 0;
  }

  /** Retries stalled requests once this node serves again. */
  resume(): void {
    const stalled = [...this.stalled];
    this.stalled.clear();
    for (const line of stalled) this.serve(line);
  }

  /**
   * Handles a message from a key's home. The caller has checked that the sender has been the key's home since the
   * message's epoch.
   */
  receive(message: FromHome): void {
    const line = this.lineOf(message.key);
    const isCurrent = this.expire(line);
    // If ownership was granted after this node's lease expired, the line is still empty and has no value to pass on.
    if (line.copy === undefined && isOwner(line)) this.step(line, "discard");
    const isRefused = message.type === "release" && line.copy !== undefined && failsCondition(line, message.condition);
    const isAsked = message.type === "share" || message.type === "release";
    if (isAsked && (!isCurrent || (message.type === "release" && !isRefused && !this.tracking.recall(line)))) {
      // Advance the line to the current epoch first. If the key has moved, a later `follow` would discard the postponed
      // message as coming from the old home, although it came from the new home.
      this.follow(line);
      line.postponed = message;
      return;
    }
    const isAlone = message.type === "fill" && message.grant !== undefined;
    this.step(line, isRefused ? "refuse" : isAlone ? "fillAlone" : message.type, message);
    this.serve(line);
  }

  /** Caches a value as the key's home, if there is spare room. */
  keep(key: string, copy: SentCopy): boolean {
    const known = this.lines.get(key);
    const received = this.received(copy);
    if ((known !== undefined && known.state !== "I") || !this.lines.hasRoomToSpare(sizeOf(key, received.value)))
      return false;
    const line = known ?? this.lineOf(key);
    this.lines.put(line, received, true);
    this.step(line, "keep");
    this.serve(line);
    return true;
  }

  /** Completes a `save` effect. */
  saved(id: number, end: SaveResult): void {
    const saving = this.savings.get(id);
    if (saving === undefined) return;
    this.savings.delete(id);
    const { line } = saving;
    if (end === "saved") this.tellDone(saving);
    else this.context.answer(id, { type: "unavailable", isDefinite: end === "unsaved" });
    // This node left the roster meanwhile and dropped the line.
    if (this.lines.get(line.key) !== line) return;
    line.changes.shift();
    this.step(line, end);
    if (end === "saved") this.install(line, saving);
    const { postponed } = line;
    line.postponed = undefined;
    if (postponed !== undefined) this.receive(postponed);
    else this.serve(line);
  }

  /**
   * Like {@link settle}, but updates a line that is stored as bytes (packed) in place: unpacking every line at each
   * epoch would be too slow.
   */
  settlePacked(at: PackedRef, key: string): boolean {
    const { epoch, homes } = this.context;
    const line = new PackedLine(at);
    if (line.epoch === epoch) return true;
    const isMoved = !homes.isUnmoved(key, line.epoch);
    const move = lineTable[line.state].move;
    assert(move?.next === line.state, "a packed line must keep its state when its key moves");
    line.follow(epoch, isMoved);
    for (const action of isMoved ? move.does : []) {
      this.context.tellHome({ type: "register", key, isOwner: action === "registerAsOwner" });
    }
    return true;
  }

  /** Advances a line to the current epoch, and registers it with its new home if the key has moved. */
  settle(key: string): void {
    const line = this.lines.get(key);
    if (line !== undefined) this.follow(line);
  }

  private follow(line: Line): void {
    const { epoch, homes } = this.context;
    if (line.epoch === epoch) return;
    const isMoved = !homes.isUnmoved(line.key, line.epoch);
    line.epoch = epoch;
    // Send the write-back again. A home without room for the value replies only if the sender is leaving, so a node
    // that began to leave after its first attempt would wait indefinitely.
    if (!isMoved && line.state === "SI" && this.context.isLeaving) this.act("offer", line, undefined);
    if (!isMoved || line.state === "I") return;
    line.isKept = false;
    // The postponed message came from the old home. The new home will ask again.
    line.postponed = undefined;
    this.step(line, line.state === "SI" && this.context.isHome(line.key) ? "come" : "move");
  }

  /** Drops all values (rule C4) but keeps waiting requests. */
  clear(): void {
    const waiting = [...this.lines.byKey.allUnpacked()].filter(isAwaited);
    this.lines.clear();
    this.tracking.clear();
    this.stalled.clear();
    for (const { key, readers, changes } of waiting) {
      const line = this.lineOf(key);
      line.readers = readers;
      line.changes = changes.filter(({ id }) => !this.savings.has(id));
      this.serve(line);
    }
  }

  private lineOf(key: string): Line {
    let line = this.lines.get(key);
    if (line === undefined) this.lines.add((line = this.lines.blank(key, this.context.epoch)));
    return line;
  }

  /** Serves the requests that the line's state allows, and contacts the key's home for the other requests. */
  private serve(line: Line): void {
    // The fetched value did not fit in the cache. Discard the empty line, so that neither clients nor the home take it
    // for a copy.
    if (line.copy === undefined && line.state === "S") this.step(line, "discard");
    if (isAwaited(line) && !this.context.isServing) {
      this.stalled.add(line);
      return;
    }
    // From here on the line may be packed into bytes, which discards this object. If the line stayed in `stalled`,
    // `resume` would serve a stale object.
    this.stalled.delete(line);
    if (!this.expire(line)) return;
    if (line.copy !== undefined) this.answerReaders(line);
    while (line.changes.length > 0 && isOwner(line) && !isUnknown(line)) {
      if (!this.apply(line, line.changes[0] as Change)) break;
    }
    if (isUnknown(line)) this.step(line, "discard");
    // Answer the readers only after applying the writes. Otherwise readers that wait on a write would get "absent" from
    // the still empty line.
    this.answerReaders(line);
    this.startNext(line);
    // The value was deleted or did not fit in the cache.
    if (line.copy === undefined && (isOwner(line) || line.state === "S")) this.step(line, "discard");
    this.lines.tidy(line);
    this.tracking.written(line);
    if (line.state !== "I" || isAwaited(line)) return;
    this.lines.remove(line);
    this.stalled.delete(line);
  }

  private answerReaders(line: Line): void {
    const { copy, state, readers } = line;
    if (readers.length === 0 || (copy === undefined && !isOwner(line))) return;
    line.readers = [];
    if (copy !== undefined) this.lines.touch(line);
    for (const id of readers) {
      if (copy === undefined) this.context.answer(id, { type: "absent", isLost: false });
      else this.context.answer(id, { type: "hit", copy, by: "local", state });
    }
  }

  private startNext(line: Line): void {
    const isSharer = line.state === "S" || line.state === "SI";
    // A shared copy is current, so a failed condition can be rejected locally.
    while (isSharer && line.changes[0] !== undefined && failsCondition(line, line.changes[0].condition)) {
      this.refuseFirst(line, line.copy?.version);
    }
    if (line.changes.length > 0 && (isSharer || line.state === "I")) {
      // Invalidate the clients' near caches while the home invalidates the other nodes.
      this.tracking.recall(line);
      this.step(line, "change");
    } else if (line.readers.length > 0 && line.state === "I") this.step(line, "read");
  }

  private refuseFirst(line: Line, version: string | undefined): void {
    const change = line.changes.shift();
    if (change !== undefined) this.context.answer(change.id, { type: "mismatch", version });
  }

  /** Applies a change to a line that this node owns. @returns false if near caches must first drop their copies */
  private apply(line: Line, change: Change): boolean {
    const ownership = line.ownership as Ownership;
    // The previous holders checked the condition before they invalidated their copies.
    const isChecked = ownership.checked === change.id;
    if (!isChecked && failsCondition(line, change.condition)) {
      this.refuseFirst(line, line.copy?.version);
      return true;
    }
    if (!this.tracking.recall(line)) return false;
    const existed = line.copy !== undefined || (isChecked && ownership.existed);
    const saving = { line, change, version: versionOf(ownership, ++ownership.writes), existed };
    if (this.context.isStored) {
      this.savings.set(change.id, saving);
      this.step(line, "save");
      this.context.effects.push({ type: "save", key: line.key, version: saving.version, change });
      return true;
    }
    line.changes.shift();
    this.step(line, "modify");
    this.install(line, saving);
    this.tellDone(saving);
    return true;
  }

  private install(line: Line, { change, version }: Saving): void {
    const { value, ttlMs } = change;
    if (value === undefined) this.lines.empty(line);
    else this.put(line, { value, version, expiresAtMs: this.context.nowMs + (ttlMs ?? Number.POSITIVE_INFINITY) });
    // Discard the line if the value did not fit. An empty line would read as a deleted key.
    if (value !== undefined && line.copy === undefined) this.step(line, "discard");
  }

  private tellDone({ line, change, version, existed }: Saving): void {
    const { id, value } = change;
    const isTransfer = line.ownership?.checked === id;
    this.context.answer(
      id,
      value === undefined ? { type: "removed", existed, version } : { type: "written", version, isTransfer },
    );
  }

  /** Stores the value in the line, or leaves the line empty if the value does not fit in the cache. */
  private put(line: Line, copy: Copy): void {
    const bytes = sizeOf(line.key, copy.value);
    if (!this.makeRoom(line, bytes)) {
      this.lines.empty(line);
      return;
    }
    this.lines.put(line, copy);
    for (let left = MAX_EVICTIONS; left > 0 && this.lines.isNearlyFull; left--) {
      const victim = this.lines.coldest((other) => other !== line && isEvictable(other));
      if (victim === undefined) return;
      this.counts.evictions++;
      this.evict(victim);
    }
  }

  /**
   * Frees room immediately. Lines with a write-back in progress (state SI) are dropped first, because their values have
   * been sent to the home.
   */
  private makeRoom(line: Line, bytes: number): boolean {
    if (bytes > this.lines.maxBytes || this.lines.bounds.maxEntries < 1) return false;
    while (!this.lines.hasRoom(line, bytes)) {
      const victim = this.lines.firstToLeave ?? this.lines.coldest((other) => other !== line && isEvictable(other));
      if (victim === undefined) return false;
      if (victim.state !== "SI") {
        this.counts.evictions++;
        this.evict(victim);
      }
      if (victim.copy !== undefined) this.remove(victim);
    }
    return true;
  }

  /** Evicts the line. If it may be the only copy, the value is first written back to the key's home. */
  private evict(line: Line): void {
    if ((!isOwner(line) && line.isKept) || this.context.isBacked || this.context.isHome(line.key)) {
      this.remove(line);
      return;
    }
    this.counts.writeBacks++;
    this.step(line, "evict");
  }

  private remove(line: Line): void {
    this.step(line, "discard");
    this.serve(line);
  }

  /** Drops an expired value. @returns false if near caches must first drop their copies */
  private expire(line: Line): boolean {
    if (!this.hasExpired(line) || line.state === "EM") return true;
    if (!this.tracking.recall(line)) return false;
    this.step(line, "discard");
    return true;
  }

  private hasExpired({ copy }: Line): boolean {
    return copy !== undefined && copy.expiresAtMs <= this.context.nowMs;
  }

  private step(line: Line, event: LineEvent, message?: FromHome): void {
    this.follow(line);
    const transition = lineTable[line.state][event];
    assert(transition !== undefined, `unexpected event ${event} in line state ${line.state}`);
    for (const action of transition.does) this.act(action, line, message);
    this.lines.enter(line, transition.next);
  }

  private act(action: LineAction, line: Line, message: FromHome | undefined): void {
    const { key } = line;
    const { context } = this;
    switch (action) {
      case "requestValue":
        line.asked = line.readers.at(-1) ?? 0;
        context.tellHome({ type: "read", key });
        return;
      case "requestOwnership":
        line.asked = line.changes[0]?.id ?? 0;
        context.tellHome({ type: "own", key, condition: conditionOf(line.changes[0]) });
        return;
      case "takeValue":
        if (message?.type === "fill") this.takeValue(line, message);
        return;
      case "takeGrant":
        if (message?.type === "grant") this.takeGrant(line, message.grant, message.existed);
        else if (message?.type === "fill" && message.grant !== undefined) this.takeGrant(line, message.grant, true);
        return;
      case "forget":
        this.lines.empty(line);
        return;
      case "sayGone":
        context.tellHome({ type: "drop", key });
        return;
      case "offer":
        context.tellHome({ type: "yield", key, copy: this.sent(line) });
        return;
      case "giveValue":
        context.tellHome({ type: "copy", key, copy: this.sent(line) });
        return;
      case "letGo":
        if (line.copy !== undefined) this.counts.invalidations++;
        context.tellHome({ type: "released", key, existed: line.copy !== undefined });
        return;
      case "refuse":
        context.tellHome({ type: "refused", key, version: (line.copy as Copy).version });
        return;
      case "register":
      case "registerAsOwner":
        context.tellHome({ type: "register", key, isOwner: action === "registerAsOwner" });
        return;
      case "postpone":
        line.postponed = message;
        return;
      case "tellAbsent":
      case "tellUnavailable":
      case "tellMismatch":
        if (context.isServing) this.tellClients(line, message);
        return;
      default:
        unreachable(action);
    }
  }

  private tellClients(line: Line, message: FromHome | undefined): void {
    if (message?.type === "mismatch") {
      if (line.changes[0]?.id === line.asked) this.refuseFirst(line, message.version);
      return;
    }
    const outcome: Outcome =
      message?.type === "absent"
        ? { type: "absent", isLost: message.isLost }
        : { type: "unavailable", isDefinite: true };
    const { readers, asked } = line;
    // A read that began after the request to the home was sent must not get "absent": a write may have completed
    // elsewhere since.
    const isTooLate = (id: number): boolean => outcome.type === "absent" && id > asked;
    line.readers = readers.filter(isTooLate);
    for (const id of readers) if (!isTooLate(id)) this.context.answer(id, outcome);
    if (outcome.type === "absent") return;
    const change = line.changes.shift();
    if (change !== undefined) this.context.answer(change.id, outcome);
  }

  private takeValue(line: Line, { copy: sent, by, grant, isKept }: FromHome & { type: "fill" }): void {
    const copy = this.received(sent);
    const { readers } = line;
    if (this.context.isServing) {
      line.readers = [];
      for (const id of readers)
        this.context.answer(id, { type: "hit", copy, by, state: grant === undefined ? "S" : "E" });
    }
    line.isKept = isKept;
    this.put(line, copy);
  }

  private takeGrant(line: Line, { epoch, number }: Grant, existed: boolean): void {
    line.isKept = false;
    line.ownership = { epoch, number, writes: 0, checked: line.asked, existed };
    line.asked = 0;
  }

  private sent(line: Line): SentCopy {
    const { value, version, expiresAtMs } = line.copy as Copy;
    const isLasting = expiresAtMs === Number.POSITIVE_INFINITY;
    return { value, version, expiresInMs: isLasting ? undefined : Math.max(0, expiresAtMs - this.context.nowMs) };
  }

  private received({ value, version, expiresInMs }: SentCopy): Copy {
    return { value, version, expiresAtMs: this.context.nowMs + (expiresInMs ?? Number.POSITIVE_INFINITY) };
  }
}

function isAwaited({ readers, changes }: Line): boolean {
  return readers.length > 0 || changes.length > 0;
}

/**
 * Whether this node owns the line but does not know its value. A grant of ownership carries no value, so this happens
 * if the write that requested the grant was cancelled.
 */
function isUnknown({ state, copy, changes, ownership }: Line): boolean {
  return state === "E" && copy === undefined && (changes[0] === undefined || changes[0].id !== ownership?.checked);
}

function isOwner({ state }: Line): boolean {
  return state === "E" || state === "M";
}

function isEvictable({ state }: Line): boolean {
  return state === "E" || state === "M" || state === "S";
}

function failsCondition({ copy }: Line, condition: Condition): boolean {
  if (condition === undefined || condition === "known") return false;
  return condition === "none" ? copy !== undefined : copy?.version !== condition.version;
}

/**
 * The condition to send to the home. An unconditional deletion uses `known`, to learn whether a value existed. A
 * cancelled change gets a condition that never holds.
 */
function conditionOf(change: Change | undefined): Condition {
  if (change === undefined) return { version: "" };
  return change.condition ?? (change.value === undefined ? "known" : undefined);
}
