import { connection } from "next/server";
import { Suspense } from "react";
import { product } from "../../../catalog.js";
import { Product } from "../../../database.js";

async function Content({ params }) {
  await connection();
  return <Product {...await product((await params).id)} />;
}

export default function Page({ params }) {
  return (
    <Suspense>
      <Content params={params} />
    </Suspense>
  );
}
