// The dynamic part gets the product from the page's resume data, and hands it to `unstable_cache`.
import { unstable_cache } from "next/cache";
import { connection } from "next/server";
import { Suspense } from "react";
import { product } from "../../../nested.js";

export const generateStaticParams = () => [{ id: "built" }];

async function Content({ id, text }) {
  await connection();
  return <output>{await unstable_cache(async () => text, [id], { tags: [`product:${id}`] })()}</output>;
}

export default async function Page({ params }) {
  const { id } = await params;
  return (
    <Suspense>
      <Content id={id} text={await product(id)} />
    </Suspense>
  );
}
