import type { VNode } from "preact";
import { useMemo, useState } from "preact/hooks";
import { indentJson } from "../data/json-layout.ts";
import { count, visibleLines } from "../format.ts";

const FIRST_CHARACTERS = 20_000;

/** Shows untrusted multi-line text from a client, such as a stack trace. */
export function Code({ text }: { text: string }): VNode {
  const [isWhole, setWhole] = useState(false);
  const isTruncated = !isWhole && text.length > FIRST_CHARACTERS;
  const shown = useMemo(() => visibleLines(isTruncated ? text.slice(0, FIRST_CHARACTERS) : text), [text, isTruncated]);
  return (
    <>
      <pre tabIndex={0}>{shown}</pre>
      {isTruncated && (
        <div class="row pager">
          <button onClick={() => setWhole(true)}>Show all {count(text.length)} characters</button>
        </div>
      )}
    </>
  );
}

export function Json({ text }: { text: string }): VNode {
  return <Code text={useMemo(() => indentJson(text), [text])} />;
}
