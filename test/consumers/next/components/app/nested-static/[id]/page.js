import { product } from "../../../nested.js";

export const generateStaticParams = () => [{ id: "built" }];

export default async function Page({ params }) {
  return <output>{await product((await params).id)}</output>;
}
