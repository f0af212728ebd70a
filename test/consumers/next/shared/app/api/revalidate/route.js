import { invalidate } from "mufakat/next";
import { revalidatePath, revalidateTag } from "next/cache";

export async function POST(request) {
  const { awaited, tag, profile, path } = await request.json();
  if (awaited) await invalidate(awaited);
  if (tag) revalidateTag(tag, profile ?? { expire: 0 });
  if (path) revalidatePath(path);
  return Response.json({});
}
