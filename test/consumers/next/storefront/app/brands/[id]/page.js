// A prerendered page that awaits `params` outside Suspense, so that its shell is empty.
import { card } from "../../../functions.js";
import { prerendered, textOf } from "../../../parts.js";

export const generateStaticParams = prerendered;

export default async function Page({ params }) {
  return <output>{textOf(0, 1, await card((await params).id))}</output>;
}
