import { updateTag } from "next/cache";
import { CachedProduct } from "../../../cached-product.js";

export const generateStaticParams = () => [{ id: "built" }];

export default async function Page({ params }) {
  const { id } = await params;
  async function change() {
    "use server";
    await fetch(`${process.env.DATABASE}/${id}`, { method: "POST" });
    updateTag(`product:${id}`);
  }
  return (
    <form action={change}>
      <CachedProduct id={id} />
      <button>Change</button>
    </form>
  );
}
