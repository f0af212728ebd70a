import { cleanEnvironment } from "../cluster/process-cluster.ts";

/** The environment of an AWS client under test. It reaches neither AWS nor the developer's own credentials. */
export function awsEnvironment(endpoint: string): Record<string, string> {
  const inherited = Object.entries(cleanEnvironment()).filter(
    ([name]) => !/^(AWS_|CELERY_|PYTHON)|_proxy$/i.test(name),
  );
  return {
    ...Object.fromEntries(inherited),
    AWS_ENDPOINT_URL: endpoint,
    AWS_ENDPOINT_URL_SQS: endpoint,
    // A client that ignores the endpoint variables, as version 1 of the aws CLI does, uses this proxy. It then fails at
    // the test's own server instead of reaching AWS.
    HTTP_PROXY: endpoint,
    HTTPS_PROXY: endpoint,
    NO_PROXY: "127.0.0.1",
    AWS_REGION: "us-east-1",
    AWS_DEFAULT_REGION: "us-east-1",
    AWS_ACCESS_KEY_ID: "unused",
    AWS_SECRET_ACCESS_KEY: "unused",
    AWS_EC2_METADATA_DISABLED: "true",
    AWS_CONFIG_FILE: "/dev/null",
    AWS_SHARED_CREDENTIALS_FILE: "/dev/null",
  };
}
