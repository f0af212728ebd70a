/** Rule E2. A run has no restore and loses no shard, so only a topic's retention and size can cause a gap. */
import type { ListenerRecord } from "../../history.ts";
import type { Violation } from "../violation.ts";
import { matches, type TopicLog, violated } from "./topic-log.ts";

export function checkListeners(log: TopicLog): Violation[] {
  return [...Map.groupBy(log.steps, ({ listener }) => listener).values()].flatMap(([opened, ...steps]) => [
    ...checkStart(log, opened!),
    ...checkSteps(log, opened!, steps),
  ]);
}

function checkStart({ topic, placed }: TopicLog, opened: ListenerRecord): Violation[] {
  const { after, position, from_us = 0, to_us } = opened;
  const rule = "E2 a listener starts where it has asked to";
  const name = `listener ${opened.listener} of ${topic}`;
  if (typeof after === "number") return after === position ? [] : [violated(rule, `${name} has moved`, opened.n)];
  const wrong = placed.find(({ call, position: at }) =>
    at <= position ? call.from_us > to_us : after === undefined && call.outcome === "ok" && call.to_us < from_us,
  );
  if (wrong === undefined) return [];
  return [violated(rule, `${name} starts on the wrong side of event ${wrong.number}`, opened.n, wrong.proof)];
}

function checkSteps(log: TopicLog, opened: ListenerRecord, steps: readonly ListenerRecord[]): Violation[] {
  const { filters = [], after } = opened;
  const name = `listener ${opened.listener} of ${log.topic}`;
  const found: Violation[] = [];
  // A listener from the start is not told of the events that were dropped before it came.
  let gap = after === "start" ? opened : undefined;
  const due = log.placed.filter(
    ({ position, key }) => (after === "start" || position > opened.position) && matches(filters, key),
  );
  let passed = 0;
  let last = opened;
  for (const step of steps) {
    const { event, position, n } = step;
    const isHeard = event === "heard";
    if (isHeard ? position <= last.position : position < last.position) {
      found.push(violated("E2 a listener gets no event twice", `${name} goes back to ${position}`, last.n, n));
      continue;
    }
    if (isHeard && !matches(filters, step.key ?? "")) {
      found.push(violated("a listener gets only matching events", `${name} got the key ${step.key}`, opened.n, n));
    }
    // A topic drops its oldest events first, so the newest of the skipped ones decides.
    let skipped: (typeof due)[number] | undefined;
    for (; (due[passed]?.position ?? Infinity) <= position; passed++) {
      if (!isHeard || due[passed]!.position < position) skipped = due[passed];
    }
    if (skipped !== undefined && !(gap !== undefined && log.mayHaveDropped(skipped.position - 1, gap.to_us))) {
      const what = `${name} has skipped event ${skipped.number}${gap === undefined ? "" : ", which its topic still had"}`;
      found.push(violated("E2 a listener gets every event or a gap", what, last.n, skipped.proof, n));
    }
    if (event === "gap" && !log.mayHaveDropped(position, step.to_us)) {
      found.push(violated("E2 a gap is real", `${name} had kept up with its topic`, last.n, n));
    }
    gap = event === "gap" ? step : undefined;
    last = step;
  }
  return found;
}
