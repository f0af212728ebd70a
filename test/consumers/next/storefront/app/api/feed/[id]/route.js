import { connection } from "next/server";
import { price, range } from "../../../../data.js";
import { textOf } from "../../../../parts.js";

export async function GET(_request, { params }) {
  await connection();
  return new Response(textOf(0, 1, await Promise.all(range((await params).id, 3).map(price))));
}
