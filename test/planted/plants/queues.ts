import { ShardMoves } from "../../../src/node/engine/shards/shard-moves.ts";
import { GroupHost } from "../../../src/node/engine/consensus/group-host.ts";
import { OutcomeRelay } from "../../../src/node/engine/consensus/outcome-relay.ts";
import { Shards } from "../../../src/node/engine/shards/shards.ts";
import type { StateMachine } from "../../../src/node/engine/consensus/state-machine.ts";
import type { KeptPages } from "../../../src/core/kernel/snapshot-pages.ts";
import type { ShardResult } from "../../../src/core/shard/results.ts";
import { requeue } from "../../../src/core/queue/messages.ts";
import { PagedList } from "../../../src/core/queue/paged-list.ts";
import type { ShardMachine } from "../../../src/core/shard/shard-machine.ts";
import { ShardDeadlines } from "../../../src/core/shard/deadlines.ts";
import type { QueueState } from "../../../src/core/queue/state.ts";
import { withApply } from "../machines.ts";
import { patch } from "../patch.ts";
import { type RewriteQueueCommand, rewritten, takeAnyReceipt } from "../queue-commands.ts";
import type { Plants } from "../plant.ts";

/** Faults in queues (rules U1–U5) and in shard moves (rule R6). All nodes have the same fault. */
export const queuePlants: Plants = {
  "ack-of-any-attempt": {
    queues: true,
    rules: ["U1"],
    breaks: "a stale receipt is accepted while the message is in flight to another consumer",
    check: "U1 stale receipts are refused",
    queueMachine: (machine) => rewriting(machine, takeAnyReceipt),
  },
  "receipts-void-with-leader": {
    queues: true,
    rules: ["U1"],
    breaks: "a new leader requeues all messages in flight",
    check: "U1 no redelivery before the visibility timeout",
    queueMachine: (machine) =>
      atNoop(machine, (state) => {
        for (const message of [...state.inFlight.values()]) requeue(state, message, 0);
      }),
  },
  "returns-lost-with-leader": {
    queues: true,
    rules: ["U1", "T1"],
    breaks: "messages in flight no longer time out after a leader change",
    check: "liveness",
    queueMachine: (machine) =>
      atNoop(machine, (state) => {
        for (const message of state.inFlight.values()) state.deadlines.cancel(message);
      }),
  },
  "attempts-begin-again": {
    queues: true,
    rules: ["U1"],
    breaks: "a timeout resets the message's attempt count",
    check: "U1 attempts rise",
    patches: [
      patch(ShardDeadlines.prototype, ShardDeadlines.prototype.popDue, (original) => {
        return function popDue(nowMs) {
          const due = original.call(this, nowMs);
          if (due?.kind === "message") due.attempt = 0;
          return due;
        };
      }),
    ],
  },
  "early-return": {
    queues: true,
    rules: ["U1", "T2"],
    breaks: "a visibility timeout expires early",
    check: "U1 no redelivery before the visibility timeout",
    patches: [
      patch(ShardDeadlines.prototype, ShardDeadlines.prototype.popDue, (original) => {
        return function popDue(nowMs) {
          return original.call(this, nowMs + 60);
        };
      }),
    ],
  },
  "group-side-by-side": {
    queues: true,
    rules: ["U1"],
    breaks: "two messages of one group are in flight at once",
    check: "U1 one message per group is in flight",
    queueMachine: (machine) =>
      rewriting(machine, (command) => {
        if (command.type !== "publish") return command;
        return { ...command, messages: command.messages.map((each) => ({ ...each, groupKey: undefined })) };
      }),
  },
  "dedupe-lost-in-snapshot": {
    queues: true,
    rules: ["U1", "D8"],
    breaks: "restoring a snapshot loses the dedupe ids",
    check: "a dedupe id yields one message",
    comparesNothing: true,
    queueMachine: (machine) =>
      afterRestore(machine, ({ queues }) => {
        for (const queue of queues.ordered()) queue.dedupe.clear();
      }),
  },
  "returned-lost-in-snapshot": {
    queues: true,
    rules: ["U1", "D8"],
    breaks: "restoring a snapshot loses the in-memory messages of paged lists",
    check: "U1 confirmed messages are never lost",
    comparesNothing: true,
    patches: [
      patch(PagedList.prototype, PagedList.prototype.restore, () => {
        return function restore() {};
      }),
    ],
  },
  "leaves-before-hand-over": {
    queues: true,
    rules: ["R6"],
    breaks: "a node leaves the cluster while shards still count on it",
    check: "R6 a node leaves its shards before the cluster",
    patches: [
      patch(Shards.prototype, Shards.prototype["hasLeft"], () => {
        return function hasLeft() {
          return true;
        };
      }),
    ],
  },
  "goes-before-its-successor": {
    queues: true,
    rules: ["R6"],
    breaks: "a node that leaves takes its replicas of shards along before others have them",
    check: "R6 a replica is replaced before it is removed",
    patches: [
      patch(ShardMoves.prototype, ShardMoves.prototype["isGone"], () => {
        return function isGone() {
          return true;
        };
      }),
    ],
  },
  "lost-shard-holds-all": {
    queues: true,
    losses: true,
    rules: ["R6"],
    breaks: "a node whose disk is lost cannot be replaced while a shard without a leader counts on it",
    check: "R6 a lost shard delays no replacement",
    patches: [
      patch(Shards.prototype, Shards.prototype["isAwaited"], () => {
        return function isAwaited() {
          return true;
        };
      }),
    ],
  },
  "forgets-its-vote-with-a-shard": {
    queues: true,
    rules: ["R6", "D1"],
    breaks: "a node that leaves a shard forgets its term and vote",
    check: "D1 term and vote are kept",
    patches: [
      patch(GroupHost.prototype, GroupHost.prototype.renewed, (original) => {
        return function renewed() {
          const next = original.call(this);
          next.raft["ballot"]["hard"] = { term: 0, vote: 0 };
          next.raft["outbox"].setHardState({ term: 0, vote: 0 });
          return next;
        };
      }),
    ],
  },
  "outcome-of-another": {
    queues: true,
    rules: ["Q1", "R6"],
    breaks: "a relayed result is also reported for the next operation",
    check: "answers match the log",
    patches: [
      patch(OutcomeRelay.prototype, OutcomeRelay.prototype.applied, (original) => {
        return function applied(outcome) {
          original.call(this, outcome);
          original.call(this, { ...outcome, sequence: outcome.sequence + 1 });
        };
      }),
    ],
  },
  "retry-publishes-again": {
    workers: true,
    rules: ["Q1"],
    breaks: "a new leader forgets the results of request ids",
    check: "Q1 a request id executes once",
    queueMachine: (machine) =>
      atNoop(machine, () => {
        for (const { window } of machine["state"].clients.ordered()) window["results"].clear();
      }),
  },
  "floor-ignored": {
    workers: true,
    rules: ["Q1"],
    breaks: "a late copy of an abandoned request is accepted",
    check: "Q1 exactly the requests below the floor are stale",
    queueMachine: (machine) =>
      rewriting(machine, (command) =>
        command.type === "numbered" ? { ...command, id: { ...command.id, floor: 1 } } : command,
      ),
  },
  "resume-of-own-epoch": {
    workers: true,
    rules: ["U4"],
    breaks: "a late copy of a resume returns the deliveries made since",
    check: "U4 a resume returns no other delivery",
    queueMachine: (machine) =>
      rewriting(machine, (command, { inFlight }) => {
        if (command.type !== "subscribe" || command.held === undefined) return command;
        for (const message of inFlight.values()) {
          const { subscriber } = message;
          if (subscriber?.subscription.id === command.subscription) message.subscriber = { ...subscriber, epoch: 1 };
        }
        return command;
      }),
  },
  "resume-returns-nothing": {
    workers: true,
    rules: ["U4"],
    breaks: "deliveries whose reply was lost stay in flight after a resume",
    check: "U4 a resume returns the lost deliveries",
    queueMachine: (machine) =>
      rewriting(machine, (command) => (command.type === "subscribe" ? { ...command, held: undefined } : command)),
  },
  "epoch-forgotten": {
    workers: true,
    rules: ["U4"],
    breaks: "a request that a resume has overtaken still gets messages",
    check: "U4 an ended epoch neither waits nor receives",
    queueMachine: (machine) =>
      rewriting(machine, (command, { queues }) => {
        if (command.type !== "subscribe") return command;
        for (const subscription of queues.find(command.queue)?.subscriptions.values() ?? []) subscription.epoch = 0;
        return command;
      }),
  },
  "neighbours-die-too": {
    workers: true,
    rules: ["U5"],
    breaks: "a suspect is delivered beside other messages",
    check: "U5 a suspect is delivered alone",
    queueMachine: (machine) =>
      rewriting(machine, (command) => (command.type === "subscribe" ? { ...command, report: undefined } : command)),
  },
};

type Machine = StateMachine<ShardResult>;

/** Executes a different command than the one in the log. */
export function rewriting(machine: ShardMachine, rewrite: RewriteQueueCommand): Machine {
  return withApply<ShardResult>(machine, (entry, emit) =>
    machine.apply(rewritten(entry, machine["state"].tables.queues, rewrite), emit),
  );
}

/** Runs `work` at each new leader's no-op entry. */
function atNoop(machine: ShardMachine, work: (state: QueueState) => void): Machine {
  return withApply<ShardResult>(machine, (entry, emit) => {
    machine.apply(entry, emit);
    if (entry.kind === "noop") work(machine["state"].tables.queues);
  });
}

function afterRestore(machine: ShardMachine, work: (state: QueueState) => void): Machine {
  return Object.assign(
    withApply<ShardResult>(machine, (entry, emit) => machine.apply(entry, emit)),
    {
      restore: (kept?: KeptPages) => {
        const restoration = machine.restore(kept);
        return {
          take: (bytes: Uint8Array) => restoration.take(bytes),
          refer: (page: number) => restoration.refer(page),
          finish: () => {
            restoration.finish();
            work(machine["state"].tables.queues);
          },
        };
      },
    },
  );
}
