import { Product, readProduct } from "../../database.js";

export const getStaticPaths = () => ({ paths: ["/old/unborn"], fallback: "blocking" });

export async function getStaticProps({ params }) {
  const props = await readProduct(params.id);
  return params.id === "unborn" && props.version === 0 ? { notFound: true } : { props };
}

export default Product;
