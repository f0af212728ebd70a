import { Heap } from "../../../core/kernel/heap.ts";
import type { Model, ModelOperation } from "./model.ts";
import { type Schedule, schedule } from "./schedule.ts";

export type SearchResult<State, Op> =
  | { readonly verdict: "linearizable"; readonly steps: number }
  /** The step budget ran out. */
  | { readonly verdict: "undecided"; readonly steps: number }
  | { readonly verdict: "violation"; readonly steps: number; readonly contradiction: Contradiction<State, Op> };

/** The shortest prefix of a history, in the order of returns, that has no linearization. */
export interface Contradiction<State, Op> {
  /** The operation whose return ends the prefix: without that return the rest has a linearization. */
  readonly stuck: Op;
  /** The longest linearization found. No extension of it admits `stuck`. */
  readonly linearization: readonly Op[];
  readonly state: State;
  /** Other operations in flight when `stuck` returned that are not in the linearization. */
  readonly pending: readonly Op[];
}

/** A linearization as a linked list, newest operation first. */
interface Path<Op> {
  readonly operation: Op;
  readonly before: Path<Op> | undefined;
}

/** A node of the search. */
interface Configuration<State, Op> {
  /** A position in the order of returns. Every operation that returned before this position is linearized. */
  event: number;
  readonly state: State;
  /** Sorted indexes of the answered operations that are already linearized, although they return after `event`. */
  ahead: readonly number[];
  /** Sorted indexes of the operations with unknown outcome that are assumed to have taken effect. */
  readonly used: readonly number[];
  path: Path<Op> | undefined;
  /** How much longer `used` is here than in the first configuration that reached the same `event`. */
  excess: number;
  /** Order of discovery. */
  serial: number;
  heapIndex: number;
}

/**
 * Searches for an order of the operations that the model accepts and that preserves real-time order (Herlihy & Wing,
 * TOPLAS 1990).
 *
 * The algorithm is Wing & Gong's (JPDC 1993) with Lowe's refinements (Concurrency and Computation, 2017): just-in-time
 * linearization and memoized configurations. In addition, a configuration that uses a subset of another's unknown
 * outcomes subsumes it, since the unused ones may still take effect.
 *
 * @param operations the operations on one object, in any order
 * @param maxSteps the budget of model steps
 */
export function linearize<State, Input, Output, Op extends ModelOperation<Input, Output>>(
  model: Model<State, Input, Output>,
  operations: readonly Op[],
  maxSteps: number,
): SearchResult<State, Op> {
  return new Search<State, Input, Output, Op>(
    model,
    schedule(operations, (operation) => model.observes(operation)),
    maxSteps,
  ).run();
}

class Search<State, Input, Output, Op extends ModelOperation<Input, Output>> {
  private steps = 0;
  /** The unexplored configurations that follow from linearizing an answered operation. These are searched first. */
  private readonly stack: Iterator<Configuration<State, Op>>[] = [];
  /**
   * Configurations to extend by an operation with unknown outcome once the stack is empty. Those that have used the
   * fewest such operations come first, since they subsume the most others; ties go to the deepest.
   */
  private readonly stranded = new Heap<Configuration<State, Op>>(isTriedBefore);
  private entered = 0;
  /** By event: the length of `used` in the first configuration that reached the event. */
  private readonly usedFirst: number[] = [];
  /** The `used` lists of the configurations already searched, keyed by their event, `ahead` and state. */
  private readonly searched = new Map<string, (readonly number[])[]>();
  private deepest: Configuration<State, Op>;

  constructor(
    private readonly model: Model<State, Input, Output>,
    private readonly history: Schedule<Op>,
    private readonly maxSteps: number,
  ) {
    this.deepest = configurationOf(0, model.initial, [], [], undefined);
  }

  run(): SearchResult<State, Op> {
    this.enter(this.deepest);
    while (this.deepest.event < this.history.answered.length) {
      if (this.steps > this.maxSteps) return { verdict: "undecided", steps: this.steps };
      const next = this.stack.at(-1)?.next();
      if (next === undefined) {
        const stranded = this.stranded.pop();
        if (stranded === undefined) return this.violation();
        this.enterUnknown(stranded);
      } else if (next.done === true) this.stack.pop();
      else this.enter(next.value);
    }
    return { verdict: "linearizable", steps: this.steps };
  }

  private enter(configuration: Configuration<State, Op>): void {
    this.observe(configuration);
    if (configuration.event > this.deepest.event) this.deepest = configuration;
    if (configuration.event >= this.history.answered.length || this.isSearched(configuration)) return;
    configuration.serial = ++this.entered;
    const { event, used } = configuration;
    this.usedFirst[event] ??= used.length;
    configuration.excess = used.length - (this.usedFirst[event] ?? 0);
    this.stack.push(this.successors(configuration));
    if (used.length < (this.history.unknownBefore[event] ?? 0)) this.stranded.push(configuration);
  }

  /** Linearizes operations that change nothing, and advances past the returns of linearized operations. */
  private observe(configuration: Configuration<State, Op>): void {
    const { observers, arrivals } = this.history;
    let candidates = observers[configuration.event] ?? [];
    for (;;) {
      for (const number of candidates) this.observeOne(configuration, number);
      if (configuration.ahead[0] !== configuration.event) return;
      configuration.ahead = configuration.ahead.slice(1);
      configuration.event++;
      // Earlier observers were already tried against this state.
      candidates = arrivals[configuration.event] ?? [];
    }
  }

  private observeOne(configuration: Configuration<State, Op>, number: number): void {
    const { state, ahead, event } = configuration;
    if (ahead.includes(number)) return;
    const operation = this.history.answered[number] as Op;
    if (!this.step(state, operation, event).includes(state)) return;
    configuration.ahead = inserted(ahead, number);
    configuration.path = { operation, before: configuration.path };
  }

  private step(state: State, operation: Op, event: number): readonly State[] {
    this.steps++;
    return this.model.step(state, operation, this.history.answered[event]?.returnedUs ?? Number.POSITIVE_INFINITY);
  }

  /** Tries the returning operation first, then the pending ones. */
  private *successors(from: Configuration<State, Op>): Generator<Configuration<State, Op>> {
    const { answered, pending } = this.history;
    const { event, state, ahead, used, path: before } = from;
    for (const number of [event, ...(pending[event] ?? [])]) {
      if (ahead.includes(number)) continue;
      const operation = answered[number] as Op;
      for (const next of this.step(state, operation, event)) {
        yield configurationOf(event, next, inserted(ahead, number), used, { operation, before });
      }
    }
  }

  private enterUnknown(from: Configuration<State, Op>): void {
    const { unknown, unknownBefore } = this.history;
    const { event, state, ahead, used, path: before } = from;
    const count = unknownBefore[event] ?? 0;
    for (let number = 0; number < count; number++) {
      if (used.includes(number)) continue;
      const operation = unknown[number] as Op;
      for (const next of this.step(state, operation, event)) {
        // Skip an operation that would change nothing here. It stays unused, so a later configuration can still try it.
        if (next !== state)
          this.enter(configurationOf(event, next, ahead, inserted(used, number), { operation, before }));
      }
    }
  }

  /** Whether a configuration that subsumes this one has been searched. If not, records this one as searched. */
  private isSearched({ event, state, ahead, used }: Configuration<State, Op>): boolean {
    const nowUs = this.history.answered[event]?.returnedUs ?? Number.POSITIVE_INFINITY;
    const key = `${event}|${ahead.join()}|${this.model.key(state, nowUs)}`;
    const known = this.searched.get(key);
    if (known === undefined) this.searched.set(key, [used]);
    else if (known.some((fewer) => fewer.every((number) => used.includes(number)))) return true;
    else known.push(used);
    return false;
  }

  private violation(): SearchResult<State, Op> {
    const { answered, pending, unknown, unknownBefore } = this.history;
    const { event, state, ahead, used, path } = this.deepest;
    const linearization: Op[] = [];
    for (let step = path; step !== undefined; step = step.before) linearization.push(step.operation);
    const open = (pending[event] ?? []).filter((number) => !ahead.includes(number));
    const unused = unknown.slice(0, unknownBefore[event]).filter((_, number) => !used.includes(number));
    const stuck = answered[event] as Op;
    const others = [...open.map((number) => answered[number] as Op), ...unused];
    const contradiction = { stuck, linearization: linearization.reverse(), state, pending: others };
    return { verdict: "violation", steps: this.steps, contradiction };
  }
}

function configurationOf<State, Op>(
  event: number,
  state: State,
  ahead: readonly number[],
  used: readonly number[],
  path: Path<Op> | undefined,
): Configuration<State, Op> {
  return { event, state, ahead, used, path, excess: 0, serial: 0, heapIndex: -1 };
}

function isTriedBefore(a: Configuration<unknown, unknown>, b: Configuration<unknown, unknown>): boolean {
  if (a.excess !== b.excess) return a.excess < b.excess;
  if (a.event !== b.event) return a.event > b.event;
  return a.serial > b.serial;
}

function inserted(numbers: readonly number[], number: number): number[] {
  const at = numbers.findIndex((other) => other > number);
  return at === -1 ? [...numbers, number] : numbers.toSpliced(at, 0, number);
}
