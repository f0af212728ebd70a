// A prerendered page that runs its steps outside of any function.
import { unstable_cache } from "next/cache";
import { readProduct } from "../../../database.js";
import { runSteps } from "../../../nested.js";

export const generateStaticParams = () => [{ id: "built" }];

export default async function Page({ params }) {
  const { text } = await unstable_cache(readProduct)((await params).id);
  return <output>{(await runSteps(text)).join(", ")}</output>;
}
