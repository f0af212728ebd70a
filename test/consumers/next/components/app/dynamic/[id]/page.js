import { connection } from "next/server";
import { Suspense } from "react";
import { CachedProduct } from "../../../cached-product.js";

async function Content({ params }) {
  await connection();
  return <CachedProduct id={(await params).id} />;
}

export default function Page({ params }) {
  return (
    <Suspense>
      <Content params={params} />
    </Suspense>
  );
}
