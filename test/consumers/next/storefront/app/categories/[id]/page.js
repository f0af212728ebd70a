// A prerendered page with `fetch` and `unstable_cache`.
import { price, range, stock } from "../../../data.js";
import { frame, Parts, prerendered } from "../../../parts.js";

export const generateStaticParams = prerendered;

export default function Page({ params }) {
  const list = (id) => Promise.all([stock(id), ...range(id, 5).map(price)]);
  return <Parts params={params} loads={[frame, list]} />;
}
