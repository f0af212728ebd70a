/** One key of the cache: its value, and its copies on the nodes. Looking loads nothing, and changes no copy. */
import type { VNode } from "preact";
import type { Caller } from "../../library/client/caller.ts";
import type { Output } from "../../library/client/operations.ts";
import { POLL } from "../data/feed.ts";
import { useReading, useView } from "../data/hooks.ts";
import type { Member } from "../data/live.ts";
import { isGranted } from "../data/rights.ts";
import { bytes, duration, visible } from "../format.ts";
import { Code, Json } from "./code.tsx";
import { Badge, Empty, Loaded, MemberName, Notice } from "./layout.tsx";

type Line = Output<"cache.line">;

export function CachedKey({ cacheKey: key }: { cacheKey: string }): VNode {
  if (isGranted(useView().token, "cache", key)) return <Copies cacheKey={key} />;
  return <Notice tone="plain">This key needs a token with the grant cache:{visible(key)}.</Notice>;
}

function Copies({ cacheKey: key }: { cacheKey: string }): VNode {
  const { members } = useView();
  const reading = useReading(async () => {
    const replies = await Promise.allSettled(
      members.map(async ({ feed }) => feed?.caller.call("cache.line", { key }, POLL)),
    );
    const lines = replies.map((reply) => (reply.status === "fulfilled" ? reply.value : undefined));
    const failure = replies.find((reply) => reply.status === "rejected");
    if (failure !== undefined && lines.every((line) => line === undefined)) throw failure.reason;
    return members.map((member, at) => ({ member, line: lines[at] }));
  }, [key]);
  const show = (rows: readonly { member: Member; line: Line | undefined }[]): VNode => {
    const copies = rows.flatMap(({ member: { feed }, line }) => (feed && line?.copy ? [{ ...line.copy, feed }] : []));
    // A node that has lost its lease can still hold an older copy.
    const [newest] = copies.sort((a, b) => Number(a.version < b.version) - Number(a.version > b.version));
    if (newest === undefined) {
      const silent = rows.flatMap(({ member, line }) => (line === undefined ? member.id : []));
      const doubt = silent.length > 0 && ` on the nodes that answer. This browser cannot read ${silent.join(", ")}`;
      return <Empty>Not cached{doubt}.</Empty>;
    }
    return (
      <>
        <Value caller={newest.feed.caller} cacheKey={key} version={newest.version} />
        <ul class="copies">
          {rows.map(({ member, line }) => (
            <li key={member.id}>
              <div>
                <MemberName {...member} />
              </div>
              {line && <LineState {...line} />}
            </li>
          ))}
        </ul>
      </>
    );
  };
  return <Loaded from={reading}>{show}</Loaded>;
}

function Value({ caller, cacheKey: key, version }: { caller: Caller; cacheKey: string; version: string }): VNode {
  const reading = useReading(() => caller.call("cache.line", { key, value: true }, POLL), [key], version);
  const show = ({ copy }: Line): VNode => {
    if (!copy?.value) return <Empty>Not cached.</Empty>;
    const { content_type: type, text, truncated } = copy.value;
    return (
      <>
        {text !== undefined &&
          (/^application\/json\b/i.test(type) && !truncated ? <Json text={text} /> : <Code text={text} />)}
        <p class="muted">
          {bytes(copy.bytes)} of <bdi>{visible(type, 100)}</bdi>
          {text === undefined ? ", which is not text" : truncated && ". Only its start is shown"}.
        </p>
      </>
    );
  };
  return <Loaded from={reading}>{show}</Loaded>;
}

function LineState({ state, meaning, copy }: Line): VNode {
  return (
    <>
      <Badge tone={copy ? "accent" : "plain"}>{state}</Badge>
      <div>
        {copy ? meaning : "No copy"}
        {copy && (
          <p class="muted">
            Version {copy.version}
            {copy.expires_in_ms !== null && `, expires in ${duration(copy.expires_in_ms)}`}
          </p>
        )}
      </div>
    </>
  );
}
