// After a miss, Next.js streams this page into its shell, and prerenders it in the background.
import { Suspense } from "react";
import Content from "../../nested-static/[id]/page.js";

export const generateStaticParams = () => [{ id: "built" }];

export default function Page({ params }) {
  return (
    <Suspense>
      <Content params={params} />
    </Suspense>
  );
}
