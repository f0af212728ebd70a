import { Product, readProduct } from "../../database.js";

export const getStaticPaths = () => ({ paths: ["/old-fixed/listed"], fallback: false });
export const getStaticProps = async ({ params }) => ({ props: await readProduct(params.id) });

export default Product;
