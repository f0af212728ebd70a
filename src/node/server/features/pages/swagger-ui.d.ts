/** Importing an embedded file yields its path. */
declare module "swagger-ui-dist/*" {
  const path: string;
  export = path;
}
