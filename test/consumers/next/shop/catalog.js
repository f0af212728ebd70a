import { cacheLife, cacheTag } from "next/cache";
import { readProduct } from "./database.js";

export async function product(id) {
  "use cache";
  cacheLife("max");
  cacheTag(`product:${id}`);
  return readProduct(id);
}
