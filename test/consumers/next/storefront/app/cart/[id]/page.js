// A dynamic page with a Server Action, after which Next.js renders the page again within the same request.
import { revalidatePath, updateTag } from "next/cache";
import { stock } from "../../../data.js";
import { dynamic, frame, Parts } from "../../../parts.js";

async function revalidate({ tag, path }) {
  "use server";
  if (tag) updateTag(tag);
  if (path) revalidatePath(path);
}

export default function Page({ params }) {
  return (
    <form action={revalidate}>
      <Parts params={params} loads={[dynamic(frame), dynamic(stock)]} />
    </form>
  );
}
