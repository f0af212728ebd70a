/*
 * Keeps what a server writes to one client in the order of the application's calls.
 *
 * A broadcast is written only when it has come back from the topic. `socket.emit`, acknowledgements and disconnections
 * do not pass through an adapter, so they would overtake it. Therefore a broadcast reserves a place in the *outbox* of
 * each recipient, and later writes to that client wait behind it.
 */
import { type Linked, LinkedList } from "../../core/kernel/linked-list.ts";
import { requireMethods } from "../client/private-methods.ts";

export type Write = readonly [frames: unknown, options: object];

/** The part of Socket.IO's `Client` that an outbox wraps. All namespaces of a connection share one. */
export interface Client {
  writeToEngine(...write: Write): void;
  readonly conn: { close(discard?: boolean): unknown };
}

/** A broadcast that has not come back from the topic. */
export interface Reservation {
  readonly nsp: string;
  /** @returns what to write to a socket that cannot wait, if anything */
  early(canRecover: boolean): Write | undefined;
  /** The places that it has reserved. Only `Outboxes` uses them. */
  readonly places: Place[];
}

interface Place extends Linked<Place> {
  readonly outbox: Outbox;
  awaited: Reservation | undefined;
  write: Write | undefined;
}

interface Outbox {
  readonly places: LinkedList<Place>;
  readonly writeNow: Client["writeToEngine"];
}

export class Outboxes {
  private readonly outboxes = new WeakMap<Client, Outbox>();
  private isBypassed = false;

  reserve(client: Client, reservation: Reservation): void {
    reservation.places.push(append(this.outboxes.get(client) ?? this.wrap(client), reservation, undefined));
  }

  /** @param write is undefined if the broadcast was dropped */
  fill({ places }: Reservation, write: Write | undefined): void {
    for (const place of places) {
      if (place.awaited === undefined) continue;
      place.awaited = undefined;
      place.write = write;
      drain(place.outbox);
    }
  }

  /** Stops waiting for the broadcasts to a client that leaves. @param nsp is undefined if it leaves all namespaces */
  flush(client: Client, nsp: string | undefined, canRecover: boolean): void {
    const outbox = this.outboxes.get(client);
    if (outbox === undefined) return;
    for (let place = outbox.places.first; place !== undefined; place = place.next) {
      if (place.awaited === undefined || (nsp !== undefined && place.awaited.nsp !== nsp)) continue;
      place.write = place.awaited.early(canRecover);
      place.awaited = undefined;
    }
    drain(outbox);
  }

  /** Lets the writes of `run` skip the outboxes. They must precede all waiting broadcasts in the topic. */
  bypass(run: () => void): void {
    this.isBypassed = true;
    try {
      run();
    } finally {
      this.isBypassed = false;
    }
  }

  private wrap(client: Client): Outbox {
    requireMethods("Socket.IO", client, ["writeToEngine"]);
    const { conn } = client;
    const outbox: Outbox = { places: new LinkedList(), writeNow: client.writeToEngine.bind(client) };
    const close = conn.close.bind(conn);
    client.writeToEngine = (frames, options) => {
      if (outbox.places.size === 0 || this.isBypassed) outbox.writeNow(frames, options);
      else append(outbox, undefined, [frames, options]);
    };
    // A connection accepts no writes once it is closing, and has no event for that moment.
    conn.close = (discard) => {
      this.flush(client, undefined, true);
      return close(discard);
    };
    this.outboxes.set(client, outbox);
    return outbox;
  }
}

function append(outbox: Outbox, awaited: Reservation | undefined, write: Write | undefined): Place {
  const place: Place = { outbox, awaited, write, previous: undefined, next: undefined };
  outbox.places.push(place);
  return place;
}

function drain({ places, writeNow }: Outbox): void {
  for (let place = places.first; place !== undefined && place.awaited === undefined; place = places.first) {
    places.remove(place);
    if (place.write !== undefined) writeNow(...place.write);
  }
}
