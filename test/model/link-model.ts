import { Link, type Packet, type Parcel } from "../../src/core/cache/link.ts";
import { clone } from "./clone.ts";
import type { Model, Step } from "./explore.ts";
import { keyOf } from "./state-key.ts";

interface State {
  readonly links: readonly [Link, Link];
  /** Parcels in flight, deliverable in any order. */
  readonly network: readonly { readonly to: 0 | 1; readonly parcel: Parcel }[];
  /** Numbers of the packets delivered at each end. */
  readonly arrived: readonly [readonly number[], readonly number[]];
  readonly nowMs: number;
  readonly left: { readonly losses: number; readonly copies: number; readonly resends: number };
}

const RESEND_AFTER_MS = 1_000;

/** Two members exchange packets over a network that loses, duplicates and reorders them. */
export function linkModel(packets: number, left: State["left"]): Model<State> {
  const links: [Link, Link] = [new Link(1, 2), new Link(2, 1)];
  for (let epoch = 1; epoch <= packets; epoch++) for (const link of links) link.send(packetOf(epoch));
  const start: State = { links, network: [], arrived: [[], []], nowMs: 0, left };
  return { initial: left0(left1(start)), steps, key: keyOf, check };
}

function packetOf(epoch: number): Packet {
  return { epoch, message: { type: "entered" } };
}

function left0(state: State): State {
  return flushed(state, 0);
}

function left1(state: State): State {
  return flushed(state, 1);
}

function* steps(state: State): Generator<Step<State>> {
  for (const [i, { to, parcel }] of state.network.entries()) {
    const without = { ...state, network: state.network.toSpliced(i, 1) };
    const name = `to ${to}: ${parcel.packets.length} from ${parcel.first}, received ${parcel.received}`;
    yield { name: () => name, take: () => arrives(without, to, parcel) };
    const { losses, copies } = state.left;
    if (losses > 0)
      yield { name: () => `lost: ${name}`, take: () => ({ ...without, left: { ...state.left, losses: losses - 1 } }) };
    if (copies > 0) {
      yield {
        name: () => `twice: ${name}`,
        take: () => arrives({ ...state, left: { ...state.left, copies: copies - 1 } }, to, parcel),
      };
    }
  }
  const { resends } = state.left;
  if (resends === 0) return;
  const later = { ...state, nowMs: state.nowMs + RESEND_AFTER_MS, left: { ...state.left, resends: resends - 1 } };
  yield { name: () => "time passes", take: () => left1(left0(later)) };
}

function arrives(state: State, to: 0 | 1, parcel: Parcel): State {
  const links = clone(state.links) as [Link, Link];
  const taken = links[to].receive(parcel, state.nowMs, () => true).map(({ epoch }) => epoch);
  const arrived = state.arrived.with(to, [...state.arrived[to], ...taken]) as unknown as State["arrived"];
  return flushed({ ...state, links, arrived }, to);
}

function flushed(state: State, from: 0 | 1): State {
  const links = clone(state.links) as [Link, Link];
  const parcel = links[from].next(state.nowMs);
  if (parcel === undefined) return state;
  return { ...state, links, network: [...state.network, { to: from === 0 ? 1 : 0, parcel }] };
}

function check({ arrived }: State): void {
  for (const numbers of arrived) {
    if (numbers.some((number, i) => number !== i + 1)) throw new Error(`exactly once and in order: ${numbers.join()}`);
  }
}
