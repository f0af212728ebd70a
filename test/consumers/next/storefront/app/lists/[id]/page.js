// A dynamic page with many entries that share a tag.
import { range, stock } from "../../../data.js";
import { dynamic, frame, Parts } from "../../../parts.js";

export default function Page({ params }) {
  const list = (id) => Promise.all(range(id, 10).map(stock));
  return <Parts params={params} loads={[dynamic(frame), dynamic(list)]} />;
}
