import { type Hashed, HashTable, hashText } from "../kernel/hash-table.ts";
import { type Linked, LinkedList } from "../kernel/linked-list.ts";
import type { Timed } from "../machine/deadlines.ts";
import { changes, type Transitions } from "./transitions.ts";

/** An explicit session: one lease for all its holds. */
export class Session implements Timed, Hashed<Session>, Linked<Session> {
  readonly kind = "session";
  readonly hash: number;
  /**
   * The public name: `session-N`, followed by `@NAME` if the id has that suffix.
   */
  readonly name: string;
  chained: Session | undefined = undefined;
  previous: Session | undefined = undefined;
  next: Session | undefined = undefined;
  heapIndex = -1;
  deadlineMs = 0;

  constructor(
    /** A secret: any client that knows it can act as the session. */
    readonly id: string,
    /** Increases with each new session. */
    readonly number: number,
    readonly serial: number,
    public ttlMs: number,
  ) {
    this.hash = hashText(id);
    const at = id.indexOf("@");
    this.name = `session-${number}${at < 0 ? "" : id.slice(at)}`;
  }

  get key(): string {
    return this.id;
  }
}

export class Sessions {
  private readonly byId = new HashTable<Session>();
  /** Ordered by number. */
  private readonly opened = new LinkedList<Session>();
  /** The number of the newest session. */
  lastNumber = 0;

  constructor(private readonly transitions: Transitions) {}

  get size(): number {
    return this.byId.size;
  }

  /** @param hash `hashText(id)`, if already computed */
  find(id: string, hash?: number): Session | undefined {
    return this.byId.get(id, hash);
  }

  /**
   * Finds a session by its public name, with or without `@NAME`. A linear scan is acceptable because only operators
   * look up sessions by name.
   */
  findNamed(name: string): Session | undefined {
    if (!name.startsWith("session-")) return undefined;
    const prefix = `${name}@`;
    let session = this.opened.first;
    while (session !== undefined && session.name !== name && !session.name.startsWith(prefix)) session = session.next;
    return session;
  }

  add(id: string, serial: number, ttlMs: number): Session {
    const session = new Session(id, this.lastNumber + 1, serial, ttlMs);
    this.transitions.note(changes.sessionOpened, session.hash, session.number, serial);
    this.insert(session);
    return session;
  }

  /** The session's number must exceed {@link lastNumber}. */
  insert(session: Session): void {
    this.lastNumber = session.number;
    this.byId.add(session);
    this.opened.push(session);
  }

  remove(session: Session): void {
    this.transitions.note(changes.sessionEnded, session.hash, session.number);
    this.byId.remove(session);
    this.opened.remove(session);
  }

  /** Sessions with a number above `after`, in order. Scans at most `maxSessions`. */
  page(after: number, limit: number): Session[] {
    const page: Session[] = [];
    for (let session = this.opened.first; session !== undefined && page.length < limit; session = session.next) {
      if (session.number > after) page.push(session);
    }
    return page;
  }

  /** Ordered by number. */
  *inOrder(): Generator<Session> {
    for (let session = this.opened.first; session !== undefined; session = session.next) yield session;
  }

  /** In unspecified order, which may differ between replicas. */
  values(): Iterable<Session> {
    return this.byId.values();
  }
}
