import type { VNode } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { TYPING_PAUSE_MS, useEvent } from "../../data/hooks.ts";
import type { ItemSource } from "../../data/items/source.ts";

const EXAMPLES = [
  ["ani@example.com", "occurs in the data, the error or the name, in any letter case, or is the id"],
  ["data.customer.id:7", "the data has exactly that value there"],
  ['error:"timed out"', "the last error contains that"],
  ["name:send id:41", "exactly that name, and that id"],
  ["since:2h until:2027-01-31T14:30", "it finished or became a dead letter then, or else was added then"],
] as const;

interface Props {
  readonly noun: ItemSource["noun"];
  readonly text: string;
  /** Called when the search text changes, and also when the user presses Enter on an unchanged text. */
  readonly onSearch: (text: string) => void;
}

export function SearchBox({ noun, text, onSearch }: Props): VNode {
  const input = useRef<HTMLInputElement>(null);
  const [typed, setTyped] = useState(text);
  const submitted = useRef(text);
  const search = useRef(onSearch);
  search.current = onSearch;
  const submit = (): void => search.current((submitted.current = typed));
  // A link or the Back button can change the search too.
  useEffect(() => void (text === submitted.current || setTyped((submitted.current = text))), [text]);
  useEffect(() => {
    const timer = setTimeout(() => typed === submitted.current || submit(), TYPING_PAUSE_MS);
    return () => clearTimeout(timer);
  }, [typed]);
  useEvent(document, "keydown", (event) => {
    const { key, target, ctrlKey, metaKey } = event as KeyboardEvent;
    if (key !== "/" || ctrlKey || metaKey || (target as Element).closest("input[type=search], dialog")) return;
    event.preventDefault();
    input.current?.focus();
  });
  return (
    <form
      class="search"
      role="search"
      onSubmit={(event) => {
        event.preventDefault();
        submit();
      }}
    >
      <input
        ref={input}
        type="search"
        aria-label={`Search ${noun}s`}
        aria-keyshortcuts="/"
        placeholder={noun === "job" ? "Search data, errors, names and ids" : "Search data, errors and ids"}
        autocapitalize="off"
        spellcheck={false}
        value={typed}
        onInput={(event) => setTyped(event.currentTarget.value)}
      />
      <details>
        <summary>Search tips</summary>
        <dl>
          {EXAMPLES.map(([example, meaning]) => (
            <div key={example}>
              <dt>
                <code>{example}</code>
              </dt>
              <dd>{meaning}</dd>
            </div>
          ))}
        </dl>
        <p>Terms can be combined. Quotes around the whole search make it plain text. The key / leads to the box.</p>
      </details>
    </form>
  );
}
