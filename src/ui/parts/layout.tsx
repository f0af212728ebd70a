import type { ComponentChildren, VNode } from "preact";
import { type Reading, useView } from "../data/hooks.ts";
import type { Member } from "../data/live.ts";
import { clientOf, clockTime, relativeTime, shortName, visible } from "../format.ts";

export type Tone = "good" | "warn" | "bad" | "accent" | "plain";
export interface Parent {
  readonly children?: ComponentChildren;
}

export function Card(
  props: Parent & { title: string; note?: string; tools?: ComponentChildren; isHalf?: boolean },
): VNode {
  return (
    <section class={props.isHalf ? "card half" : "card"} aria-label={props.title}>
      <header>
        <div>
          <h2>{props.title}</h2>
          {props.note && <p class="muted">{props.note}</p>}
        </div>
        {props.tools && <div class="row">{props.tools}</div>}
      </header>
      {props.children}
    </section>
  );
}

export function Stats({ items }: { items: readonly (readonly [label: string, value: string, note: string])[] }): VNode {
  return (
    <dl class="stats">
      {items.map(([label, value, note]) => (
        <div key={label}>
          <dt>{label}</dt>
          <dd class="figure">{value}</dd>
          <dd class="muted">{note}</dd>
        </div>
      ))}
    </dl>
  );
}

export function Badge({ tone = "plain", children }: Parent & { tone?: Tone }): VNode {
  return <span class={`badge ${tone}`}>{children}</span>;
}

export function Notice({ tone, children }: Parent & { tone: Tone }): VNode {
  return (
    <p class={`notice ${tone}`} role={tone === "bad" ? "alert" : "status"}>
      {children}
    </p>
  );
}

export function Empty({ children }: Parent): VNode {
  return <p class="empty">{children}</p>;
}

export function Loaded<Value>({ from, children }: { from: Reading<Value>; children: (value: Value) => VNode }): VNode {
  if (from.error !== undefined) return <Notice tone="bad">{visible(from.error)}</Notice>;
  return from.value === undefined ? <Empty>Loading…</Empty> : children(from.value);
}

/** Reports a failed read. @param hasFigures whether the page still shows the figures of an earlier read */
export function ReadFailure({ error, hasFigures }: { error: string | undefined; hasFigures: boolean }): VNode | null {
  if (error === undefined) return null;
  return (
    <Notice tone="bad">
      {visible(error)}
      {hasFigures && " The figures below are not current."}
    </Notice>
  );
}

/** Longer than any name of a queue or lock, and any id. A job's name can be longer still. */
const NAME_LENGTH = 1_200;

/** Shows an untrusted name from a client, with control characters spelled out. A long one wraps, so that its end shows. */
export function Name({ text }: { text: string }): VNode {
  return (
    <bdi class="name" title={visible(text)}>
      {shortName(text, NAME_LENGTH)}
    </bdi>
  );
}

export type Fact = readonly [label: string, value: ComponentChildren];

/** Leaves out the facts that have no value. */
export function Facts({ items }: { items: readonly Fact[] }): VNode {
  return (
    <dl class="facts">
      {items
        .filter(([, value]) => value !== undefined && value !== false)
        .map(([label, value]) => (
          <div key={label}>
            <dt>{label}</dt>
            <dd>{value}</dd>
          </div>
        ))}
    </dl>
  );
}

/** Undefined for an unknown time, so that {@link Facts} leaves it out. */
export function when(atMs: number | undefined): VNode | undefined {
  if (atMs === undefined) return undefined;
  return (
    <>
      {clockTime(atMs)} <span class="muted">{relativeTime(atMs)}</span>
    </>
  );
}

/**
 * Shows a client's name. It wraps instead of being truncated, because its end tells the processes of one host apart.
 */
export function ClientName({ text }: { text: string }): VNode {
  return (
    <bdi class="client" title={visible(text)}>
      {visible(clientOf(text))}
    </bdi>
  );
}

const SUMMARY_LENGTH = 64;
const PAYLOAD_LENGTH = 20_000;

export function Payload({ text }: { text: string }): VNode {
  const line = text.slice(0, PAYLOAD_LENGTH + 1).replace(/[\t\r\n]\s*/g, " ");
  if (line.length <= SUMMARY_LENGTH) return <bdi>{visible(line)}</bdi>;
  return (
    <details>
      <summary>{visible(line, SUMMARY_LENGTH)}</summary>
      <p>
        {visible(line)}
        {text.length > PAYLOAD_LENGTH && "… (cut off)"}
      </p>
    </details>
  );
}

/** The class that gives a node the same colour in every picture. */
export function hueOf(members: readonly Member[], id: string | null): string {
  const at = members.findIndex((member) => member.id === id);
  return at < 0 ? "hue-none" : `hue-${at}`;
}

export function NodeName({ id }: { id: string }): VNode {
  return <span class={`key ${hueOf(useView().members, id)}`}>{id}</span>;
}

export const NODE_STATES = {
  up: ["Up", "good"],
  connecting: ["Connecting", "plain"],
  unseen: ["No answer", "warn"],
  gone: ["Gone", "bad"],
} as const;

export function MemberName({ id, state }: Member): VNode {
  const [word, tone] = NODE_STATES[state];
  return (
    <>
      <NodeName id={id} /> {state !== "up" && <Badge tone={tone}>{word}</Badge>}
    </>
  );
}
