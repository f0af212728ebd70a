/**
 * Keeps the API's examples stable. A real cluster answers with new ids, times and leaders in every run, so an example is
 * replaced only for a reason that lies in the source. The same source then always gives the same files.
 */
import type { ApiDocument, Example } from "../../test/support/http/api-tour.ts";

type Examples = Readonly<Record<string, Example>>;

export interface Recording {
  readonly document: ApiDocument;
  readonly examples: Examples;
}

/** These keywords explain an operation, and do not change what it takes or returns. */
const ANNOTATIONS: ReadonlySet<string> = new Set(["description", "example", "examples", "summary", "tags"]);

/** A part of the document with its references resolved, and without annotations. */
function contractOf(part: unknown, document: ApiDocument, keyword = ""): unknown {
  if (typeof part !== "object" || part === null) return part;
  if (Array.isArray(part)) return part.map((item) => contractOf(item, document));
  if ("$ref" in part && typeof part.$ref === "string") {
    const names = part.$ref.split("/").slice(1);
    const target = names.reduce<unknown>((parent, name) => (parent as Record<string, unknown>)[name], document);
    return contractOf(target, document);
  }
  // Under `properties`, a key is the name of a field, even if it is `tags`.
  const entries = Object.entries(part).filter(([key]) => keyword === "properties" || !ANNOTATIONS.has(key));
  return Object.fromEntries(entries.map(([key, value]) => [key, contractOf(value, document, key)]));
}

/** The input and the successful reply of each route of an operation. */
function contractsOf(name: string, document: ApiDocument): unknown {
  const routes = Object.values(document.paths).flatMap((methods) => Object.values(methods));
  return routes
    .filter(({ operationId }) => operationId === name)
    .map(({ parameters, requestBody, responses }) =>
      contractOf([parameters, requestBody, responses?.["200"]], document),
    );
}

/**
 * Takes an operation's example from `fresh` only if the operation is new, its input or reply has another schema, or it
 * is among `renewed`.
 *
 * @throws if `renewed` names an operation that has no example
 */
export function stableExamples(committed: Recording, fresh: Recording, renewed: readonly string[] = []): Examples {
  const unknown = renewed.find((name) => fresh.examples[name] === undefined);
  if (unknown !== undefined) throw new Error(`No operation is named ${unknown}: give names such as locks.acquire.`);
  const entries = Object.entries(fresh.examples).map(([name, example]) => {
    const isSame = Bun.deepEquals(contractsOf(name, committed.document), contractsOf(name, fresh.document));
    return [name, isSame && !renewed.includes(name) ? (committed.examples[name] ?? example) : example] as const;
  });
  return Object.fromEntries(entries);
}
