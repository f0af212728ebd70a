import { cacheLife, cacheTag } from "next/cache";
import { item, price, stock, tagsOf } from "./data.js";

export async function details(id) {
  "use cache";
  cacheLife("max");
  cacheTag(...tagsOf(id));
  return item("details", id);
}

export async function card(id) {
  "use cache";
  cacheLife("max");
  return Promise.all([details(id), price(id), stock(id)]);
}
