import { connection } from "next/server";
import { Suspense } from "react";
import { inShop, price, stock } from "./data.js";
import { details } from "./functions.js";

export const prerendered = () => [{ id: "built-0" }];

/** The data that all pages of a shop share, in one cache of each kind. */
export const frame = (id) =>
  Promise.all([stock(inShop(id, "menu")), price(inShop(id, "settings")), details(inShop(id, "footer"))]);

export const dynamic = (load) => async (id) => {
  await connection();
  return load(id);
};

/** test/support/frameworks/next-shop.ts reads this text. A part that has failed is missing. */
export const textOf = (at, count, items) => `(part ${at + 1} of ${count}: ${[items].flat(3).join(", ")})`;

async function Part({ params, loads, at }) {
  return <output>{textOf(at, loads.length, await loads[at]((await params).id))}</output>;
}

export function Parts({ params, loads }) {
  return loads.map((_, at) => (
    <Suspense key={at}>
      <Part params={params} loads={loads} at={at} />
    </Suspense>
  ));
}
