import { connection } from "next/server";
import { Suspense } from "react";
import { load } from "../../../nested.js";

async function Content({ params }) {
  await connection();
  return <output>{await load((await params).id)}</output>;
}

export default function Page({ params }) {
  return (
    <Suspense>
      <Content params={params} />
    </Suspense>
  );
}
