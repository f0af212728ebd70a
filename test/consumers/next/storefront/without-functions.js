// Replaces functions.js in a build without `cacheComponents`.
import { unstable_cache } from "next/cache";
import { item, price, stock, tagsOf } from "./data.js";

export const details = (id) => unstable_cache(() => item("details", id), [id], { tags: tagsOf(id) })();
export const card = (id) => Promise.all([details(id), price(id), stock(id)]);
