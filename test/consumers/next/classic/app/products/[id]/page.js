import { Product, readProduct } from "../../../database.js";

export const generateStaticParams = () => [{ id: "built" }];

export default async function Page({ params }) {
  const { id } = await params;
  return <Product {...await readProduct(id, { cache: "force-cache", next: { tags: [`product:${id}`] } })} />;
}
