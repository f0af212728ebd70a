import { unstable_cache } from "next/cache";
import { readProduct } from "../../../database.js";

const exchangeRate = unstable_cache(() => readProduct("rate"), ["rate"], { tags: ["rate"] });

export async function GET() {
  const lines = [];
  for (let row = 0; row < 50; row++) {
    const { version, query } = await exchangeRate();
    lines.push(`version ${version} of query ${query}`);
  }
  return new Response(lines.join("\n"));
}
