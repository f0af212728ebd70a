import { readProduct } from "../../../database.js";

export const runtime = "edge";

export async function GET(_request, { params }) {
  const { id } = await params;
  const { version, query } = await readProduct(id, { cache: "force-cache", next: { tags: [`product:${id}`] } });
  return new Response(`version ${version} of query ${query}`);
}
