/** The buttons that apply a verb to one item, to the selected items and to all matches. */
import type { VNode } from "preact";
import { planMatches, planSelected } from "../../data/items/bulk.ts";
import { describeConditions } from "../../data/items/query.ts";
import type { Filter, Item, ItemSource, Seen, SingleVerb, Verb } from "../../data/items/source.ts";
import { count, plural, shortName } from "../../format.ts";
import { Action } from "../actions.tsx";

type Owner = Pick<ItemSource, "queue" | "noun"> & { readonly verbs: readonly SingleVerb[] };

export function ItemActions({ source, item }: { source: Owner; item: Seen }): VNode {
  const { queue, noun, verbs } = source;
  const button = ({ label, pastTense, consequence, isDestructive, one }: SingleVerb): VNode => (
    <Action
      key={label}
      label={label}
      subject={`The ${noun} ${item.id} of ${queue}`}
      needs={one.needs}
      isDestructive={isDestructive}
      consequence={consequence}
      run={async (caller) => {
        await one.run(caller, item);
        return `${pastTense} ${noun} ${shortName(item.id, 100)}.`;
      }}
    />
  );
  return <>{verbs.filter(({ states }) => states.includes(item.state)).map(button)}</>;
}

export function SelectionActions({ source, items }: { source: ItemSource; items: readonly Item[] }): VNode {
  const button = (verb: Verb): VNode | false => {
    const chosen = items.filter(({ state }) => verb.states.includes(state));
    return (
      chosen.length > 0 && (
        <Action
          key={verb.label}
          {...wordsOf(source, verb)}
          label={`${verb.label} ${count(chosen.length)} selected`}
          subject={`${source.queue}, ${statesText(
            source,
            chosen.map(({ state }) => state),
          )}: ${count(chosen.length)} of ${plural(items.length, `selected ${source.noun}`)}`}
          consequence={verb.consequence}
          needs={verb.one.needs}
          plan={() => planSelected(verb, chosen)}
        />
      )
    );
  };
  return <>{source.verbs.map(button)}</>;
}

export function MatchesAction(props: { source: ItemSource; verb: Verb; filter: Filter; label: string }): VNode {
  const { source, verb, filter, label } = props;
  const state = statesText(source, filter.state === undefined ? verb.states : [filter.state]);
  const conditions = describeConditions(filter);
  return (
    <Action
      {...wordsOf(source, verb)}
      label={label}
      subject={`${source.queue}, ${state}: all ${[`${source.noun}s`, conditions.join(", ")].join(" ").trim()}`}
      consequence={verb.consequence}
      needs="operator"
      plan={(caller) => planMatches(caller, source, verb, filter)}
    />
  );
}

/** Names the states that an action takes. */
function statesText({ states }: ItemSource, taken: readonly string[]): string {
  const labels = (isTaken: boolean): string[] =>
    states.filter(({ state }) => taken.includes(state) === isTaken).map(({ label }) => label);
  const left = labels(false);
  return left.length === 1 ? `All states but ${left.join("")}` : labels(true).join(" and ");
}

function wordsOf({ noun }: ItemSource, { label, pastTense, isDestructive }: Verb) {
  return { noun, verb: label, pastTense, isDestructive };
}
