export { default } from "../../products/[id]/page.js";

export const dynamicParams = false;
export const generateStaticParams = () => [{ id: "listed" }];
