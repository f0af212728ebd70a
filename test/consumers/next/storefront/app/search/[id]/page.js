// A dynamic page that calls a function directly, and then again within other caches.
import { unstable_cache } from "next/cache";
import { range, tagsOf } from "../../../data.js";
import { card, details } from "../../../functions.js";
import { dynamic, Parts } from "../../../parts.js";

function related(id) {
  const ids = range(id, 3);
  return unstable_cache(() => Promise.all(ids.map((each) => details(each))), ids, { tags: ids.flatMap(tagsOf) })();
}

export default function Page({ params }) {
  const search = async (id) => [await details(id), await card(id), await related(id)];
  return <Parts params={params} loads={[dynamic(search)]} />;
}
