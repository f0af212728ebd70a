import type { VNode } from "preact";
import { useRef } from "preact/hooks";
import { useEvent, useTypedSearch } from "../../data/hooks.ts";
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
  const { typed, setTyped, submit } = useTypedSearch(text, onSearch);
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
