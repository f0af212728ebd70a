import { Product, readProduct } from "../../../database.js";

export const revalidate = 1;
export const generateStaticParams = () => [];

export default async function Page({ params }) {
  return <Product {...await readProduct((await params).id)} />;
}
