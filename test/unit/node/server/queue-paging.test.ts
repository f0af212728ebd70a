import { expect, test } from "bun:test";
import * as fc from "fast-check";
import type { MessageView } from "../../../../src/core/queue/types.ts";
import { deadLetterCursor, type MessageSource, readPage } from "../../../../src/node/server/features/queues/paging.ts";

const BATCH = 2;
const ids = Array.from({ length: 12 }, (_, i) => `m-${i}`);

/** A message leaves the dead letters, and may return at their end. */
interface Change {
  readonly id: string;
  readonly failsAgain: boolean;
}

/** Dead letters that undergo the next list of changes before each call. */
function changingSource(changes: Change[][]): MessageSource {
  let letters = ids.map((id) => ({ id, attempt: 1, state: "dead" }) as MessageView);
  const change = (): void => {
    for (const { id, failsAgain } of changes.shift() ?? []) {
      const letter = letters.find((each) => each.id === id);
      letters = letters.filter((each) => each !== letter);
      if (letter !== undefined && failsAgain) letters.push({ ...letter, attempt: letter.attempt + 1 });
    }
  };
  return {
    async read(after, limit) {
      change();
      const start = letters.findIndex(({ id }) => id === after) + 1;
      const rest = after !== undefined && start === 0 ? [] : letters.slice(start);
      const messages = rest.slice(0, Math.min(BATCH, limit));
      return { messages, isTruncated: messages.length < rest.length };
    },
    async find(id) {
      change();
      return letters.find((each) => each.id === id);
    },
  };
}

async function listAll(source: MessageSource, limit: number): Promise<string[]> {
  const listed: string[] = [];
  for (let after: string | undefined; ;) {
    const found = await readPage(source, { state: "dead", after, limit: limit + 1 });
    listed.push(...found.slice(0, limit).map(({ id }) => id));
    if (found.length <= limit) return listed;
    after = deadLetterCursor(found[limit - 1]!, found[limit]!);
  }
}

test("every dead letter that stays is listed, whichever others go between or during the pages", async () => {
  const change = fc.record({ id: fc.constantFrom(...ids), failsAgain: fc.boolean() });
  const script = fc.array(fc.array(change, { maxLength: 2 }), { maxLength: 12 });
  const property = fc.property(script, fc.integer({ min: 1, max: 7 }), async (changes, limit) => {
    const touched = new Set(changes.flat().map(({ id }) => id));
    const listed = await listAll(changingSource([...changes]), limit);
    expect(listed).toEqual(expect.arrayContaining(ids.filter((id) => !touched.has(id))));
  });
  await fc.assert(property, { numRuns: 1_000 });
});
