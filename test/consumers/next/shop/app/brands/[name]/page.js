// It awaits `params` outside Suspense, so its shell is empty. Every brand shows the same offer.
import { product } from "../../../catalog.js";
import { Product } from "../../../database.js";

export const generateStaticParams = () => [{ name: "built" }];

export default async function Page({ params }) {
  const { name } = await params;
  return <Product {...await product("offer")} text={name} />;
}
