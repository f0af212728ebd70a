import type { SimOptions } from "../../src/sim/run-seed.ts";

/** A run that once failed, and the bug that it found. "checks:" marks a bug in the simulator itself. */
interface RecordedSeed extends SimOptions {
  readonly found: string;
}

/**
 * Regression seeds, which the long tier replays. A change to the simulator can change a seed's run, so each bug also
 * needs a unit test.
 */
export const recordedSeeds: readonly RecordedSeed[] = [
  { seed: 28, found: "checks: a session's waiter outlives its ingress process" },
  { seed: 31, found: "checks: a retry by idempotency key does not renew the session" },
  { seed: 35, found: "checks: a vote that was never durable may be forgotten" },
  { seed: 185, found: "checks: a disk error after healing crashes the node again" },
  { seed: 2, nodes: 1, found: "checks: a lone node may lead the same term twice, if nothing of it became durable" },
  { seed: 10703, found: "checks: a keepalive is executed again under the same idempotency key" },
  {
    seed: 104513,
    found: "checks: an orphaned waiter may upgrade its session's hold",
  },
  {
    seed: 207264,
    found: "D2: an answer to an old leader claimed entries that were truncated before they were written",
  },
  { seed: 108315, found: "checks: a network that stays lossy may drop every attempt of a request" },
  { seed: 91, nodes: 1, found: "checks: a lease runs while a slow disk flushes the entry that grants it" },
  { seed: 300491, found: "checks: a paused node may hit a crash injected before healing" },
  { seed: 1461, found: "checks: a retry by idempotency key keeps a cancelled attempt's queue position" },
  {
    seed: 4963,
    found: "checks: a grant to an orphaned waiter makes the next answer in the same step a re-entry",
  },
  { seed: 3285, found: "Q1: a permit request retried after a restore got its fields in a different order" },
  {
    seed: 44329,
    found: "checks: cancelling a request that joined an orphaned waiter releases its grant",
  },
  { seed: 18, found: "a rebuilt snapshot was deleted because it had the name of the damaged one" },
  { seed: 32642, found: "checks: a disk error planned for a stopped node survived healing" },
  { seed: 21208, found: "a snapshot chunk that arrived in the turn of a disk failure tripped an assertion" },
  { seed: 12650, found: "checks: a session has two orphaned waiters in one queue" },
  { seed: 500719, found: "checks: a planned misdirected read survived healing" },
  { seed: 512457, found: "checks: the copy of term and vote that corruption spared was not durable" },
  {
    seed: 55,
    found: "R5: a joining node took an unreadable snapshot with an empty configuration",
  },
  {
    seed: 300,
    found: "R5, D7: a node was removed while one of the other two was under repair, so no leader could be elected",
  },
  { seed: 73, found: "checks: rounds that a single voter confirmed stay confirmed when a second voter joins" },
  { seed: 314, found: "checks: configuration entries are exempt from the bound on uncommitted bytes" },
  { seed: 31651, found: "checks: a join was refused on the retry, but its first attempt succeeded" },
  { seed: 521974, found: "checks: with one append in flight, a request may outlast its timeout" },
  { seed: 300988, found: "checks: frames that take longer than an election timeout after the last fault" },
  { seed: 202965, found: "checks: a removed node whose peers have all left never learns of its removal" },
  {
    seed: 1001685,
    found: "checks: a session's multi-lock waiter is granted as a whole, regardless of its other grants",
  },
  { seed: 2003046, found: "checks: the voters may change between deciding to campaign and sending the request" },
  { seed: 211248, found: "checks: two processes of a node used the same request number" },
  {
    seed: 4002171,
    found: "checks: a log bit flipped while the flush that would reveal it was not durable",
  },
  { seed: 3004073, found: "checks: a leader never reported the rounds confirmed in its last turn" },
  {
    seed: 50,
    queues: true,
    found: "R7: a dead process's receivers ended in a different order after a snapshot restore",
  },
  {
    seed: 22,
    queues: true,
    found: "R6: a shard's new leader re-added a node that had left the shard but not yet the cluster",
  },
  {
    seed: 1012,
    queues: true,
    found: "R6: the cluster leader trusted its stale view of a shard that it had not joined yet",
  },
  {
    seed: 1008,
    queues: true,
    found: "checks: a forgotten delivery with the default visibility timeout returns late",
  },
  { seed: 637, queues: true, found: "checks: an outdated node stops before its join has committed" },
  { seed: 623, queues: true, found: "checks: a node lost power before its finished repair was durable" },
  { seed: 84, queues: true, found: "checks: a replica that left a shard but not the cluster may rejoin" },
  { seed: 3, cache: true, found: "C2: a newly joined node was excluded and rejoined in an endless loop" },
  {
    seed: 55,
    cache: true,
    found: "C4: a node restored from a snapshot was a member of epochs that it had missed, and dropped a request",
  },
  { seed: 10, cache: true, found: "checks: a suspended machine stayed suspended after its node crashed" },
  {
    seed: 26,
    cache: true,
    found: "checks: an abandoned write still pending at the home invalidated a later write",
  },
  {
    seed: 85,
    cache: true,
    found: "C1: a home forgot its own copy because of its own older eviction notice",
  },
  { seed: 236, cache: true, found: "checks: the last member shuts down, and has nowhere to send its values" },
  { seed: 576, queues: true, found: "R6: two leaving nodes kept handing leadership to each other" },
  {
    seed: 9088,
    queues: true,
    found: "R6: the cluster leader waited for its removal from a shard that had removed it without telling it",
  },
  { seed: 5025, queues: true, found: "R6: the same with five nodes" },
];
