import { cacheLife, cacheTag } from "next/cache";
import { Product, readProduct } from "./database.js";

export async function CachedProduct({ id }) {
  "use cache";
  cacheLife("max");
  cacheTag(`product:${id}`);
  return <Product {...await readProduct(id)} />;
}
