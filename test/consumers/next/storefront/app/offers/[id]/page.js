// With `cacheComponents`, a prerendered page with a dynamic part.
import { stock } from "../../../data.js";
import { details } from "../../../functions.js";
import { dynamic, Parts, prerendered } from "../../../parts.js";

export const generateStaticParams = prerendered;

export default function Page({ params }) {
  return <Parts params={params} loads={[details, dynamic(stock)]} />;
}
