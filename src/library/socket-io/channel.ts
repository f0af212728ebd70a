/*
 * One Socket.IO server's link to the topic. All its namespaces share one listener.
 *
 * A server writes its own packet to its clients only when the listener returns it, as its *echo*. So every client gets
 * packets in the topic's order, and the position of its last packet tells exactly what it has missed.
 *
 * If an echo does not arrive in time, the server is *cut off*. It then serves its own clients at once and publishes
 * only probes. When one of them returns, it publishes a gap for the packets that it has kept to itself.
 */
import { randomUUID } from "node:crypto";
import { backendAccessOf } from "../client/backend-access.ts";
import { sleep, systemClock } from "../client/clock.ts";
import type { Cluster } from "../client/cluster.ts";
import { MufakatError } from "../client/errors.ts";
import type { RawJson } from "../client/json.ts";
import type { BatchEvent, Topic } from "../client/topic.ts";
import type { TopicEvent } from "../client/topic/listener.ts";
import { failureWarning, warn } from "../client/warnings.ts";
import { decodeNote, encodeNote, GAP_KEY, type Note, RECOVERY_KEYS, type SentNote, sessionKey } from "./notes.ts";
import type { AdapterOptions } from "./options.ts";
import { Outboxes } from "./outboxes.ts";
import { RollCalls } from "./roll-calls.ts";
import { Scanner } from "./scanner.ts";

export type Settings = AdapterOptions & { readonly topic: string; readonly timeoutMs: number };

export interface Receiver {
  /** @param position is undefined for the server's own note that it could not publish */
  receive(note: SentNote, position: number | undefined): void;
  onGap(): void;
}

/** An encoded note, which later changes to the application's objects do not affect. */
export interface Draft {
  readonly id: number;
  readonly kind: Note["kind"];
  readonly data: RawJson;
  readonly key: string | undefined;
  readonly onDrop: (error: unknown) => void;
}

/**
 * Is called once for a posted note, before the server acts on any later one.
 *
 * @param note is undefined if the cluster has refused it
 * @param position is undefined if the server has stopped waiting for the echo
 */
type OnEnd = (note: SentNote | undefined, position?: number) => void;

interface Unechoed extends Draft {
  readonly end: OnEnd;
}

/** The pause before retrying a failed probe or a failed start of the listener. */
const RETRY_MS = 500;
const ignore = (): void => {};

export class Channel {
  readonly id: string = randomUUID();
  readonly namespaces = new Map<string, Receiver>();
  readonly outboxes: Outboxes = new Outboxes();
  readonly rollCalls: RollCalls;
  readonly sessions: Scanner = new Scanner(this, [sessionKey("*")]);
  readonly packets: Scanner = new Scanner(this, RECOVERY_KEYS);
  /** The topic position of the last note (an event of this adapter) that this server has acted on. */
  position = 0;
  private readonly topic: Topic;
  private readonly unechoed = new Map<number, Unechoed>();
  private readonly start = Promise.withResolvers<void>();
  /** Resolves once the server listens, or has given up waiting for that. */
  readonly started: Promise<void> = this.start.promise;
  private readonly stop = new AbortController();
  private readonly warnOfFailure = failureWarning();
  private readonly stopWatchingClient: (() => void) | undefined;
  private closing: Promise<void> | undefined;
  private lastId = 0;
  private isListening = false;
  private isCutOff = false;
  private owesGap = false;

  constructor(
    readonly cluster: Cluster,
    readonly settings: Settings,
  ) {
    this.topic = cluster.topic(settings.topic);
    this.rollCalls = new RollCalls(this, settings.timeoutMs);
    // A script often closes only its client.
    this.stopWatchingClient = backendAccessOf(cluster)?.onClosing(() => void this.close());
    this.rollCalls.discover();
    void this.listen();
  }

  get isClosed(): boolean {
    return this.stop.signal.aborted;
  }

  /** Never rejects. @returns the note's position once the server has acted on it, or undefined after a failure */
  async send(note: Note, key?: string, onDrop?: Draft["onDrop"]): Promise<number | undefined> {
    const draft = this.draft(note, key, onDrop);
    return draft && this.post(draft, ignore);
  }

  /**
   * @param onDrop is called if no event can hold the note, which may also turn out after `post`. By default the error is
   * reported. `emit` must not throw it, or one message from a browser could crash a server that passes it on.
   */
  draft(
    note: Note,
    key?: string,
    onDrop = (error: unknown): void => this.report("has dropped a packet", error),
  ): Draft | undefined {
    const id = ++this.lastId;
    try {
      return { id, kind: note.kind, data: encodeNote({ ...note, from: this.id, id }), key, onDrop };
    } catch (error) {
      onDrop(error);
      return undefined;
    }
  }

  /** Never rejects. @returns the same as `send` */
  async post(draft: Draft, onEnd: OnEnd): Promise<number | undefined> {
    const { id, kind, data, key } = draft;
    // Asynchronous handlers of `disconnect` still emit after `io.close()`.
    if (this.isClosed && (kind === "message" || kind === "session")) void this.publishLast([{ data, key }]);
    if (this.isClosed || (this.isCutOff && kind !== "probe")) {
      this.keepLocal({ ...draft, end: onEnd });
      return undefined;
    }
    return new Promise((resolve) => {
      const { timeoutMs } = this.settings;
      const stopTimer = systemClock.after(timeoutMs, () =>
        this.cutOff(new MufakatError("no_connection", `The cluster did not deliver a packet within ${timeoutMs} ms.`)),
      );
      const end: OnEnd = (note, position) => {
        stopTimer();
        this.unechoed.delete(id);
        resolve(position);
        onEnd(note, position);
      };
      this.unechoed.set(id, { ...draft, end });
      if (this.isListening) this.publish(draft);
    });
  }

  /** Resolves when the cluster has this server's notes, or the time limit is over. */
  close(): Promise<void> {
    if (this.closing !== undefined) return this.closing;
    const unechoed = [...this.unechoed.values()];
    this.stopWatchingClient?.();
    this.stop.abort();
    this.start.resolve();
    this.rollCalls.close();
    if (!this.isListening) for (const sent of unechoed) this.publish(sent);
    this.closing = this.publishLast(this.owesGap ? [this.lastEvent({ kind: "gap" })] : []);
    for (const sent of unechoed) this.keepLocal(sent);
    return this.closing;
  }

  report(what: string, error: unknown): void {
    const { onError } = this.settings;
    if (onError === undefined) this.warnOfFailure(`a Socket.IO server ${what}`, error);
    else void callHook("onError", () => onError(error));
  }

  private publish({ id, data, key, onDrop }: Draft): void {
    this.topic.publish(data, { key }).catch((error: unknown) => {
      const sent = this.unechoed.get(id);
      // The node refuses an object with too many fields, for example. That is no outage, and later notes still arrive.
      if (error instanceof MufakatError && (error.code === "bad_request" || error.code === "too_large")) {
        sent?.end(undefined);
        onDrop(error);
      } else if (sent !== undefined) this.cutOff(error);
    });
  }

  /** Ends with `gone`, because the other servers wait for the answers of any server that has published. */
  private async publishLast(events: readonly BatchEvent<RawJson>[]): Promise<void> {
    const { timeoutMs } = this.settings;
    await this.topic
      .publishBatch([...events, this.lastEvent({ kind: "gone", server: this.id })], { timeoutMs })
      .catch((error: unknown) => this.report("has closed, and its last packets may be lost", error));
  }

  private lastEvent(note: Note): BatchEvent<RawJson> {
    return { data: encodeNote({ ...note, from: this.id, id: 0 }), key: note.kind };
  }

  private async listen(): Promise<void> {
    const { signal } = this.stop;
    const report = (error: unknown): void => this.report("has failed to receive a packet", error);
    const onEvent = ({ raw, position }: TopicEvent): void => {
      try {
        this.receive(decodeNote(raw), position);
      } catch (error) {
        report(error);
      }
    };
    // An error comes with an event only if the client's `parse` has refused it, and the adapter needs just the text.
    const onError = (error: unknown, event?: TopicEvent): void => (event ? onEvent(event) : report(error));
    const onGap = (): void => {
      this.rollCalls.discover();
      this.onGap();
    };
    const options = { signal, onError, onGap };
    while (!this.isListening && !this.isClosed) {
      try {
        const { closed } = await this.topic.listen((_, event) => onEvent(event), options);
        this.isListening = true;
        this.start.resolve();
        // A refusal, such as that of a revoked token, ends the listener. The server goes on serving its own clients.
        closed.catch((error: unknown) => {
          this.isListening = false;
          this.cutOff(error);
          void this.listen();
        });
      } catch (error) {
        this.cutOff(error);
        await sleep(systemClock, RETRY_MS, signal).catch(ignore);
      }
    }
    for (const sent of this.unechoed.values()) this.publish(sent);
    // Clients may have connected while this server could not listen.
    if (this.isCutOff && !this.isClosed) this.onGap();
  }

  private receive(note: SentNote, position: number): void {
    this.position = position;
    if (note.from === this.id) {
      const sent = this.unechoed.get(note.id);
      // The server gave up waiting for its own note to come back from the topic, and has already acted on it locally.
      if (sent === undefined) return;
      sent.end(note, position);
    }
    this.rollCalls.receive(note);
    if (note.kind === "gap") this.onGap();
    else this.deliver(note, position);
  }

  private deliver(note: SentNote, position: number | undefined): void {
    if (note.kind === "message") this.namespaces.get(note.message.nsp)?.receive(note, position);
    if (note.kind === "response") this.namespaces.get(note.response.nsp)?.receive(note, position);
  }

  private keepLocal({ kind, data, end }: Unechoed): void {
    this.owesGap ||= kind === "message" || kind === "gap";
    let note: SentNote | undefined;
    try {
      note = decodeNote(data.text);
      this.deliver(note, undefined);
    } catch (error) {
      this.report("has failed to deliver a packet", error);
    }
    end(note);
  }

  private cutOff(cause: unknown): void {
    if (this.isClosed) return;
    const wasCutOff = this.isCutOff;
    this.isCutOff = true;
    this.start.resolve();
    for (const sent of this.unechoed.values()) this.keepLocal(sent);
    // The client was closed before this adapter was created. The application must still be able to exit.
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
