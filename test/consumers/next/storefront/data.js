// An id such as `s1-7` or `s1-menu` begins with its shop, so that the sessions of one server share nothing.
import { unstable_cache } from "next/cache";
import { readProduct } from "./database.js";

export const inShop = (id, name) => `${id.split("-")[0]}-${name}`;
export const tagsOf = (id) => (/-\d+$/.test(id) ? [id, inShop(id, "products")] : [id]);

/** The products from this one on. */
export const range = (id, length) => Array.from({ length }, (_, at) => inShop(id, Number(id.split("-")[1]) + at));

/** The query string keeps React from merging the queries of different caches. */
export async function item(source, id, options) {
  return `${source} ${id}=${(await readProduct(`${id}?${source}`, options)).version}`;
}

export const price = (id) => item("price", id, { cache: "force-cache", next: { tags: tagsOf(id) } });
export const stock = (id) => unstable_cache(() => item("stock", id), [id], { tags: tagsOf(id) })();
