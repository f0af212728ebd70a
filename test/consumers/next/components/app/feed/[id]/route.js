import { notFound } from "next/navigation";
import { product } from "../../../nested.js";

export const generateStaticParams = () => [{ id: "built" }];

export async function GET(_request, { params }) {
  const { id } = await params;
  const text = await product(id);
  return id !== "built" && text.includes("version 0") ? notFound() : new Response(text);
}
