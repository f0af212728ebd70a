/*
 * One Socket.IO server's link to the topic. All its namespaces share one listener.
 *
 * A server acts on its own note only when the listener returns it, as its *echo*. So every client gets packets in the
 * topic's order, and the position of its last packet tells exactly what it has missed.
 *
 * If an echo does not arrive in time, the server is *cut off*. It then serves its own clients at once and publishes
 * only probes. When one of them returns, it publishes a gap for the packets that it has kept to itself.
 */
import { randomUUID } from "node:crypto";
import { sleep, systemClock } from "../client/clock.ts";
import type { Cluster } from "../client/cluster.ts";
import { MufakatError } from "../client/errors.ts";
import type { RawJson } from "../client/json.ts";
import { failureWarning, warn } from "../client/warnings.ts";
import { decodeNote, encodeNote, GAP_KEY, type Note, RECOVERY_KEYS, type SentNote, sessionKey } from "./notes.ts";
import type { AdapterOptions } from "./options.ts";
import { RollCalls } from "./roll-calls.ts";
import { Scanner } from "./scanner.ts";

export type Settings = AdapterOptions & { readonly topic: string; readonly timeoutMs: number };

export interface Receiver {
  /** @param position is undefined for the server's own note that it could not publish */
  receive(note: SentNote, position: number | undefined): void;
  onGap(): void;
}

interface Unechoed {
  readonly kind: Note["kind"];
  readonly data: RawJson;
  readonly key: string | undefined;
  readonly end: (position: number | undefined) => void;
}

/** The pause before retrying a failed probe or a failed start of the listener. */
const RETRY_MS = 500;
const ignore = (): void => {};

export class Channel {
  readonly id: string = randomUUID();
  readonly namespaces = new Map<string, Receiver>();
  readonly rollCalls: RollCalls;
  readonly sessions: Scanner = new Scanner(this, [sessionKey("*")]);
  readonly packets: Scanner = new Scanner(this, RECOVERY_KEYS);
  /** The topic position of the last note (an event of this adapter) that this server has acted on. */
  position = 0;
  private readonly unechoed = new Map<number, Unechoed>();
  private readonly stop = new AbortController();
  private readonly warnOfFailure = failureWarning();
  private lastId = 0;
  private isListening = false;
  private isCutOff = false;
  private owesGap = false;

  constructor(
    readonly cluster: Cluster,
    readonly settings: Settings,
  ) {
    this.rollCalls = new RollCalls(this, settings.timeoutMs);
    this.rollCalls.discover();
    void this.listen();
  }

  get isClosed(): boolean {
    return this.stop.signal.aborted;
  }

  /** Never rejects. @returns the note's position once the server has acted on it, or undefined after a failure */
  async send(note: Note, key?: string): Promise<number | undefined> {
    if (this.isClosed) return undefined;
    const id = ++this.lastId;
    const data = this.encode({ ...note, from: this.id, id });
    if (data === undefined) return undefined;
    const { kind } = note;
    if (this.isCutOff && kind !== "probe") {
      this.keepLocal(kind, data);
      return undefined;
    }
    return new Promise((resolve) => {
      const { timeoutMs } = this.settings;
      const stopTimer = systemClock.after(timeoutMs, () =>
        this.cutOff(new MufakatError("no_connection", `The cluster did not deliver a packet within ${timeoutMs} ms.`)),
      );
      const end = (position: number | undefined): void => {
        stopTimer();
        this.unechoed.delete(id);
        resolve(position);
      };
      const sent = { kind, data, key, end };
      this.unechoed.set(id, sent);
      if (this.isListening) this.publish(id, sent);
    });
  }

  /** Resolves when the cluster has this server's notes, or the time limit is over. */
  async close(): Promise<void> {
    const { topic, timeoutMs } = this.settings;
    const unechoed = [...this.unechoed];
    const last: Note[] = [{ kind: "gone", server: this.id }];
    if (this.owesGap) last.push({ kind: "gap" });
    this.stop.abort();
    this.rollCalls.close();
    for (const [id, sent] of unechoed) {
      if (!this.isListening) this.publish(id, sent);
      sent.end(undefined);
    }
    const events = last.map((note) => ({ data: encodeNote({ ...note, from: this.id, id: 0 }), key: note.kind }));
    await this.cluster
      .topic(topic)
      .publishBatch(events, { timeoutMs })
      .catch((error: unknown) => this.report("has closed, and its last packets may be lost", error));
  }

  report(what: string, error: unknown): void {
    const { onError } = this.settings;
    if (onError === undefined) this.warnOfFailure(`a Socket.IO server ${what}`, error);
    else void callHook("onError", () => onError(error));
  }

  private encode(note: SentNote): RawJson | undefined {
    try {
      return encodeNote(note);
    } catch (error) {
      // Report instead of throwing from `emit`, or one large message from a browser could crash a server that passes it
      // on.
      this.report("has dropped a packet", error);
      return undefined;
    }
  }

  private publish(id: number, { data, key }: Unechoed): void {
    const published = this.cluster.topic(this.settings.topic).publish(data, { key });
    published.catch((error: unknown) => this.unechoed.has(id) && this.cutOff(error));
  }

  private async listen(): Promise<void> {
    const { signal } = this.stop;
    const onError = (error: unknown): void => this.report("has failed to receive a packet", error);
    const onGap = (): void => {
      this.rollCalls.discover();
      this.onGap();
    };
    const options = { signal, onError, onGap };
    const topic = this.cluster.topic(this.settings.topic);
    while (!this.isListening && !this.isClosed) {
      try {
        await topic.listen((_, { raw, position }) => this.receive(decodeNote(raw), position), options);
        this.isListening = true;
      } catch (error) {
        this.cutOff(error);
        await sleep(systemClock, RETRY_MS, signal).catch(ignore);
      }
    }
    for (const [id, sent] of this.unechoed) this.publish(id, sent);
    // Clients may have connected while this server could not listen.
    if (this.isCutOff && !this.isClosed) this.onGap();
  }

  private receive(note: SentNote, position: number): void {
    this.position = position;
    if (note.from === this.id) {
      const sent = this.unechoed.get(note.id);
      // The server gave up waiting for its own note to come back from the topic, and has already acted on it locally.
      if (sent === undefined) return;
      sent.end(position);
    }
    this.rollCalls.receive(note);
    if (note.kind === "gap") this.onGap();
    else this.deliver(note, position);
  }

  private deliver(note: SentNote, position: number | undefined): void {
    if (note.kind === "message") this.namespaces.get(note.message.nsp)?.receive(note, position);
    if (note.kind === "response") this.namespaces.get(note.response.nsp)?.receive(note, position);
  }

  private keepLocal(kind: Note["kind"], data: RawJson): void {
    this.owesGap ||= kind === "message" || kind === "gap";
    try {
      this.deliver(decodeNote(data.text), undefined);
    } catch (error) {
      this.report("has failed to deliver a packet", error);
    }
  }

  private cutOff(cause: unknown): void {
    if (this.isClosed) return;
    const wasCutOff = this.isCutOff;
    this.isCutOff = true;
    for (const { kind, data, end } of this.unechoed.values()) {
      end(undefined);
      this.keepLocal(kind, data);
    }
    // An application that has closed only the client must still be able to exit.
    if (cause instanceof MufakatError && cause.code === "closed") this.stop.abort();
    if (wasCutOff) return;
    this.report("reaches only its own clients until the cluster answers", cause);
    void this.reconnect();
  }

  private async reconnect(): Promise<void> {
    while ((await this.send({ kind: "probe" })) === undefined) {
      if (this.isClosed) return;
      await sleep(systemClock, RETRY_MS, this.stop.signal).catch(ignore);
    }
    const { owesGap } = this;
    this.isCutOff = this.owesGap = false;
    if (owesGap) void this.send({ kind: "gap" }, GAP_KEY);
    this.rollCalls.discover();
  }

  private onGap(): void {
    for (const namespace of this.namespaces.values()) namespace.onGap();
    const { onGap, topic } = this.settings;
    if (onGap !== undefined) return void callHook("onGap", onGap);
    warn(
      `Socket.IO clients may have missed packets, because a server was cut off from topic ${JSON.stringify(topic)}, ` +
        "or the cluster was restored. Pass `onGap` to createAdapter to make them reload their state.",
    );
  }
}

async function callHook(name: string, hook: () => unknown): Promise<void> {
  try {
    await hook();
  } catch (error) {
    warn(`the ${name} of a Socket.IO adapter failed:`, error);
  }
}
