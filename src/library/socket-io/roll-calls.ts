/*
 * Socket.IO must know how many servers will answer a request. Its own adapters send heartbeats for that, which here
 * would sync the cluster's disks while the application is idle (https://github.com/immich-app/immich/issues/10801).
 *
 * Instead, a server holds a roll call when it needs the number. Each other server answers whether it has the
 * namespace. One that stays silent for the time limit counts as gone, until it publishes again.
 */
import { systemClock } from "../client/clock.ts";
import { MufakatError } from "../client/errors.ts";
import type { Note, SentNote } from "./notes.ts";

interface Link {
  readonly id: string;
  readonly namespaces: ReadonlyMap<string, unknown>;
  send(note: Note): Promise<number | undefined>;
  report(what: string, error: unknown): void;
}

interface RollCall {
  readonly silent: Set<string>;
  readonly withNamespace: Set<string>;
  readonly end: () => void;
}

/** A new server that gets no answer for this long assumes that it is the only one. */
const DISCOVERY_MS = 1_000;
const DISCOVERY_CALL = 0;

export class RollCalls {
  private readonly others = new Set<string>();
  private readonly calls = new Map<number, RollCall>();
  private lastCall = 0;
  private discovered: Promise<void> = Promise.resolve();
  private endDiscovery: (() => void) | undefined;

  constructor(
    private readonly link: Link,
    private readonly timeoutMs: number,
  ) {}

  /** Introduces this server, and learns of the others. */
  discover(): void {
    this.endDiscovery?.();
    this.discovered = new Promise((resolve) => {
      let stopTimer: (() => void) | undefined;
      const end = (): void => {
        stopTimer?.();
        if (this.endDiscovery === end) this.endDiscovery = undefined;
        resolve();
      };
      this.endDiscovery = end;
      void this.link.send({ kind: "roll-call", call: DISCOVERY_CALL }).then((position) => {
        if (position === undefined) end();
        else if (this.endDiscovery === end) stopTimer = systemClock.after(DISCOVERY_MS, end);
      });
    });
  }

  /**
   * Counts the servers that have the namespace, including this one. It never rejects, because Socket.IO would not catch
   * it.
   */
  async count(nsp: string): Promise<number> {
    await this.discovered;
    if (this.others.size === 0) return 1;
    const call = ++this.lastCall;
    const [silent, withNamespace] = [new Set(this.others), new Set<string>()];
    const answered = new Promise<void>((end) => this.calls.set(call, { silent, withNamespace, end }));
    if ((await this.link.send({ kind: "roll-call", call, nsp })) !== undefined) {
      const stopTimer = systemClock.after(this.timeoutMs, () => void this.dismiss(call));
      await answered;
      stopTimer();
    }
    this.calls.delete(call);
    // In an outage, servers that did not answer still count, so that the request fails instead of returning a partial
    // answer.
    return 1 + withNamespace.size + silent.size;
  }

  receive(note: SentNote): void {
    const { id, namespaces } = this.link;
    if (note.kind === "gone") return note.server === id ? this.discover() : this.remove(note.server);
    if (note.from === id) return;
    const isNew = !this.others.has(note.from);
    this.others.add(note.from);
    if (note.kind === "roll-call") {
      const { from: to, call, nsp } = note;
      // Another server's discovery also ends ours. If servers start together, the first gets no answer, because the
      // others were not listening yet.
      if (nsp === undefined) this.endDiscovery?.();
      const servers = nsp === undefined ? [...this.others] : [];
      void this.link.send({ kind: "present", to, call, hasNamespace: namespaces.has(nsp ?? ""), servers });
    } else if (note.kind === "present" && note.to === id) {
      for (const server of note.servers) if (server !== id) this.others.add(server);
      if (note.call === DISCOVERY_CALL) {
        // A server that was unknown when a roll call began will answer that roll call too, so wait for it.
        if (isNew) for (const { silent } of this.calls.values()) silent.add(note.from);
        this.endDiscovery?.();
      }
      const call = this.calls.get(note.call);
      if (note.hasNamespace) call?.withNamespace.add(note.from);
      if (call?.silent.delete(note.from) && call.silent.size === 0) call.end();
    }
  }

  close(): void {
    this.endDiscovery?.();
    for (const call of this.calls.values()) call.end();
  }

  /**
   * Publishes that the servers that did not answer a roll call are gone. They are removed only when that note comes
   * back from the topic, because if it does not, this server may be the one that is cut off.
   */
  private async dismiss(id: number): Promise<void> {
    const call = this.calls.get(id);
    if (call === undefined) return;
    const message = `Another server did not answer within ${this.timeoutMs} ms. It counts as gone until it publishes again.`;
    this.link.report("has lost another one", new MufakatError("no_connection", message));
    await Promise.all([...call.silent].map((server) => this.link.send({ kind: "gone", server })));
    call.end();
  }

  private remove(server: string): void {
    this.others.delete(server);
    for (const call of this.calls.values()) if (call.silent.delete(server) && call.silent.size === 0) call.end();
  }
}
