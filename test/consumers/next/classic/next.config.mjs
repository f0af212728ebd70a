import { withCache } from "mufakat/next";

export default withCache({ output: "standalone", experimental: { cpus: 1 } });
