import type { VNode } from "preact";
import type { Caller } from "../../library/client/caller.ts";
import { POLL } from "../data/feed.ts";
import { useReading, useView } from "../data/hooks.ts";
import type { Member } from "../data/live.ts";
import type { Place } from "../data/place.ts";
import type { Figures } from "../data/rates.ts";
import { count, plural, rate } from "../format.ts";
import { Badge, Card, Empty, Loaded, MemberName, NodeName, Notice, Stats } from "../parts/layout.tsx";
import { LedgerEntries } from "../parts/ledger-entries.tsx";
import { type Column, Table } from "../parts/table.tsx";
import { Verifier } from "../parts/verifier.tsx";
import { ChartByNode, Latency } from "../pictures/traffic.tsx";

interface Validator {
  readonly caller: Caller;
  readonly ledger: NonNullable<Figures["ledger"]>;
}

const PHASES = [
  ["proposed", "Pre-prepared"],
  ["prepared", "Prepared"],
  ["committed", "Committed"],
  ["batch", "Executed"],
  ["checkpoint", "Checkpoint"],
] as const;

export function LedgerPage({ place }: { place: Place }): VNode {
  const view = useView();
  const validators = [view, ...view.members.map(({ feed }) => feed)].flatMap((node) =>
    node?.figures?.ledger ? [{ caller: node.caller, ledger: node.figures.ledger }] : [],
  );
  // Read from a validator that no node accuses, because a faulty one could hide the evidence against itself.
  const accused = validators.flatMap(({ ledger }) => ledger.byzantine_nodes);
  const source = validators.find(({ ledger }) => !accused.includes(ledger.node_id)) ?? validators[0];
  if (source === undefined)
    return (
      <Card title="No ledger">
        <Empty>
          No node that answers is a validator. Create keys with mufakat init, and start the nodes with --genesis and
          --secrets.
        </Empty>
      </Card>
    );
  const { ledger } = source;
  return (
    <>
      {ledger.notices.map((text) => (
        <Notice key={text} tone="warn">
          {text}
        </Notice>
      ))}
      <Stats
        items={[
          ["Entries", count(ledger.sequence), `up to batch ${count(ledger.batch)}`],
          ["Primary", ledger.primary, `${ledger.changing_view ? "changing to view" : "view"} ${ledger.view}`],
          [
            "Validators",
            `${ledger.reachable} of ${ledger.validators.length}`,
            `quorum ${ledger.quorum_size}, tolerates ${plural(ledger.f, "fault")}`,
          ],
          [
            "Stable checkpoint",
            ledger.checkpoint === 0 ? "None yet" : count(ledger.checkpoint),
            `batches since: ${count(Math.max(0, ledger.batch - ledger.checkpoint))}`,
          ],
        ]}
      />
      <LedgerEntries caller={source.caller} node={ledger.node_id} last={ledger.sequence} place={place} />
      <Card title="Phases" note="The highest batch in each phase. The nodes are sampled at slightly different times.">
        <Table
          rows={view.members.filter(({ id }) => ledger.validators.includes(id))}
          columns={phaseColumns(ledger.primary)}
          keyOf={({ id }) => id}
        />
      </Card>
      <ChartByNode
        title="Executed entries"
        note="Per second, on each validator"
        read={(rates) => rates.ledger_entries}
        format={rate}
      />
      <Latency subsystem="ledger" />
      <Verifier caller={source.caller} last={ledger.sequence} />
      <Evidence {...source} />
    </>
  );
}

function phaseColumns(primary: string): Column<Member>[] {
  return [
    [
      "Validator",
      (member) => (
        <>
          <MemberName {...member} /> {member.id === primary && <Badge tone="accent">Primary</Badge>}
        </>
      ),
    ],
    ["Newest batch", ({ feed }) => (feed?.figures?.ledger ? phaseSteps(feed.figures.ledger) : "–")],
    ["View", ({ feed }) => count(feed?.figures?.ledger?.view), "end"],
    ...PHASES.map(([phase, word]): Column<Member> => [
      word,
      ({ feed }) => count(feed?.figures?.ledger?.[phase]),
      "end",
    ]),
  ];
}

function phaseSteps(ledger: Validator["ledger"]): VNode {
  const reached = PHASES.map(([phase]) => ledger.proposed > 0 && ledger[phase] >= ledger.proposed);
  return (
    <div class="steps" role="img" aria-label={PHASES[reached.lastIndexOf(true)]?.[1] ?? "No batch"}>
      {PHASES.map(([phase, word], at) => (
        <i key={phase} title={word} class={reached[at] ? "reached" : ""} />
      ))}
    </div>
  );
}

function Evidence({ caller, ledger }: Validator): VNode {
  const reading = useReading(() => caller.call("ledger.evidence", {}, POLL), [], ledger.byzantine_nodes.join());
  return (
    <Card title="Evidence" note={`As ${ledger.node_id} reports it; a suspicion proves nothing`} isHalf>
      <Loaded from={reading}>
        {({ evidence }) =>
          evidence.length === 0 ? (
            <Empty>There is no evidence against any validator.</Empty>
          ) : (
            <>
              {evidence.map(({ node, first, second }) => (
                <Notice key={node} tone="bad">
                  {node} signed two digests for batch {first.batch} in view {first.view}: {first.digest.slice(0, 12)}… (
                  {first.type}) and {second.digest.slice(0, 12)}… ({second.type}).
                </Notice>
              ))}
            </>
          )
        }
      </Loaded>
      {Object.entries(ledger.suspicions).map(([node, reasons]) => (
        <p key={node}>
          <NodeName id={node} /> is suspected:{" "}
          {Object.entries(reasons)
            .map(([reason, times]) => `${reason} (${count(times)})`)
            .join(", ")}
        </p>
      ))}
    </Card>
  );
}
