// Cached functions whose calls the test chooses. test/support/frameworks/next-nesting.ts describes the steps.
import { cacheLife, cacheTag, unstable_cache } from "next/cache";
import { readProduct } from "./database.js";

export async function product(id) {
  "use cache";
  cacheLife("max");
  cacheTag(`product:${id}`);
  return load(id);
}

/** Reads a product, and runs the steps in its text. */
export async function load(id) {
  const { version, query, text } = await readProduct(id);
  return [`${id} has version ${version} of query ${query}`, ...(await runSteps(text))].join(", ");
}

export async function runSteps(text) {
  const parts = [];
  for (const { call, start, wait, wrap, tags } of JSON.parse(text || "[]")) {
    if (call) parts.push(await product(call));
    if (start) parts.push(product(start));
    if (wait) await readProduct(wait);
    if (wrap) parts.push(await unstable_cache(() => product(wrap), [wrap], { tags })());
  }
  return Promise.all(parts);
}
