import { describe, expect, test } from "bun:test";
import { Link, type Packet } from "../../../../src/core/cache/link.ts";
import { limits } from "../../../../src/core/kernel/limits.ts";
import { Prng } from "../../../../src/core/kernel/prng.ts";
import { explore } from "../../../model/explore.ts";
import { linkModel } from "../../../model/link-model.ts";
import { patch, withPatches } from "../../../planted/patch.ts";
import { variedSeeds } from "../../../support/seed.ts";

function packetOf(epoch: number): Packet {
  return { epoch, message: { type: "entered" } };
}

describe("a link", () => {
  const left = { losses: 1, copies: 1, resends: 2 };

  // Rule C1.
  test("delivers exactly once and in order despite loss, duplication and reordering", () => {
    const { violation, isComplete, states } = explore(linkModel(2, left), 200_000);
    expect(violation).toBeUndefined();
    expect(isComplete).toBe(true);
    expect(states).toBeGreaterThan(100);
  });

  test("sends large values in parcels that fit into a frame, and only a few before an answer", () => {
    const [sender, receiver] = [new Link(1, 2), new Link(2, 1)];
    const value = { body: new Uint8Array(limits.maxBodyBytes), contentType: "" };
    const message = { type: "yield", key: "k", copy: { value } } as Packet["message"];
    for (let count = 0; count < 20; count++) sender.send({ epoch: 1, message });
    const rounds: number[] = [];
    for (let nowMs = 0; sender.length > 0; nowMs += 50) {
      let taken = 0;
      for (let parcel = sender.next(nowMs); parcel !== undefined; parcel = sender.next(nowMs)) {
        expect(parcel.packets.length * limits.maxBodyBytes).toBeLessThan(limits.maxFrameBytes);
        taken += receiver.receive(parcel, nowMs, () => true).length;
      }
      rounds.push(taken);
      sender.receive(receiver.next(nowMs + 25)!, nowMs + 25, () => true);
    }
    expect([rounds, sender.bytes]).toEqual([[4, 4, 4, 4, 4], 0]);
  });

  test("fails the model check if it ignores sequence numbers", () => {
    const takesAll = patch(Link.prototype, Link.prototype.receive, () => ({ packets }) => [...packets]);
    const { violation } = withPatches([takesAll], () => explore(linkModel(2, left), 200_000));
    expect(violation?.message).toStartWith("exactly once and in order");
  });

  test("eventually delivers everything over a lossy network and empties its buffer", () => {
    for (const seed of variedSeeds(1, 50)) {
      const random = new Prng(seed);
      const [a, b] = [new Link(1, 2), new Link(2, 1)];
      const arrived: number[] = [];
      let sent = 0;
      const late: (() => void)[] = [];
      for (let nowMs = 0; nowMs < 20_000; nowMs += 5) {
        if (sent < 300 && random.chance(0.5)) a.send(packetOf(++sent));
        for (const [from, to] of [
          [a, b],
          [b, a],
        ] as const) {
          const parcel = from.next(nowMs);
          if (parcel === undefined || (nowMs < 10_000 && random.chance(0.2))) continue;
          const arrive = (): void => {
            for (const { epoch } of to.receive(parcel, nowMs, () => true)) arrived.push(epoch);
          };
          if (random.chance(0.3)) late.push(arrive);
          else arrive();
        }
        if (late.length > 0 && random.chance(0.3)) late.splice(random.int(late.length), 1)[0]?.();
      }
      expect(arrived).toEqual(Array.from({ length: 300 }, (_, i) => i + 1));
      expect(a.length).toBe(0);
    }
  });

  test("retransmits early packets on request", () => {
    const [a, b] = [new Link(1, 2), new Link(2, 1)];
    for (const epoch of [1, 2]) a.send(packetOf(epoch));
    const first = a.next(0)!;
    expect(b.receive(first, 0, ({ epoch }) => epoch < 2)).toHaveLength(1);
    b.requestResend(1);
    a.receive(b.next(1)!, 1, () => true);
    expect(b.receive(a.next(1)!, 1, () => true).map(({ epoch }) => epoch)).toEqual([2]);
  });
});
