import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { eventually } from "../../../test/support/eventually.ts";
import { freePorts } from "../../../test/support/free-ports.ts";
import type { Stage } from "../rounds/stage.ts";
import { HOST, loopbackUrl } from "../servers/loopback.ts";

/** The server's jar, such as `elasticmq-server-all-1.6.14.jar`, or a class path that begins with it. */
export const ELASTICMQ_JAR: string = process.env["ELASTICMQ_JAR"] ?? "";

/** Starts one ElasticMQ, which keeps its messages in memory. Resolves with its port. */
export async function startElasticMq(stage: Stage): Promise<number> {
  const [port = 0] = freePorts(1);
  const settings = join(stage.newDirectory(), "elasticmq.conf");
  const lines = [
    'include classpath("application.conf")',
    `node-address { host = "${HOST}", port = ${port} }`,
    `rest-sqs { bind-hostname = "${HOST}", bind-port = ${port} }`,
    "rest-stats.enabled = false",
  ];
  writeFileSync(settings, lines.join("\n"));
  stage.spawn(["java", `-Dconfig.file=${settings}`, "-cp", ELASTICMQ_JAR, "org.elasticmq.server.Main"]);
  const isUp = async (): Promise<boolean> => (await fetch(`${loopbackUrl(port)}/health`)).ok;
  await eventually(isUp, { deadlineMs: 60_000, what: "ElasticMQ" });
  return port;
}
