// A prerendered page with nested caches.
import { card } from "../../../functions.js";
import { frame, Parts, prerendered } from "../../../parts.js";

export const generateStaticParams = prerendered;

export default function Page({ params }) {
  return <Parts params={params} loads={[frame, card]} />;
}
