import { describe, expect, test } from "bun:test";
import { LeaderChangeLogger, whileRunning } from "../../../../src/node/server/plumbing/telemetry/logging.ts";
import { eventually } from "../../../support/eventually.ts";

class RecordingLog {
  readonly lines: string[] = [];
  private readonly level = (level: string) => (fields: object, message: string) =>
    void this.lines.push(`${level} ${message} ${JSON.stringify(fields)}`);
  readonly debug = this.level("debug");
  readonly info = this.level("info");
  readonly warn = this.level("warn");
  readonly error = this.level("error");
}

function newsOf(handOverMs?: number) {
  const log = new RecordingLog();
  const news = new LeaderChangeLogger(log, "node1", handOverMs);
  const changed = (group: number, term: number, leader?: string, wasHandedOver = false): void =>
    news.changed({ group, term, leader, wasHandedOver });
  const above = (): string[] => log.lines.filter((line) => !line.startsWith("debug"));
  return { log, news, changed, above };
}

describe("logging of leader changes", () => {
  test("uses info when this node leads the control group, and debug otherwise", () => {
    const { log, changed, above } = newsOf();
    changed(0, 1, "node1");
    changed(1, 1, "node1");
    changed(2, 1, "node2");
    expect(above()).toEqual(['info leading {"group":0,"term":1,"leader":"node1"}']);
    expect(log.lines).toHaveLength(3);
  });

  test("warns of a lost leader and reports the next one", () => {
    const { changed, above } = newsOf();
    changed(3, 1, "node2");
    changed(3, 2);
    changed(3, 3);
    changed(3, 3, "node3");
    expect(above()).toEqual([
      'warn no leader {"group":3,"term":2,"lost":"node2"}',
      'info following {"group":3,"term":3,"leader":"node3"}',
    ]);
  });

  test("warns of a transfer only if no new leader follows", async () => {
    const { news, changed, above } = newsOf(20);
    changed(0, 1, "node2");
    changed(0, 2, undefined, true);
    changed(0, 2, "node3");
    changed(3, 1, "node2");
    changed(3, 2, undefined, true);
    await eventually(() => above().length > 0, { what: "a warning" });
    expect(above()).toEqual(['warn no leader {"group":3,"term":2,"lost":"node2"}']);
    news.stop();
  });

  test("suppresses warnings about leaders and peers during shutdown", () => {
    const { log, news, changed, above } = newsOf();
    changed(0, 1, "node2");
    let isStopping = false;
    const peers = whileRunning(log, () => isStopping);
    peers.warn({}, "cannot reach peer");
    isStopping = true;
    news.stop();
    changed(0, 2);
    peers.warn({}, "cannot reach peer");
    peers.error({}, "refused");
    expect(above()).toEqual(["warn cannot reach peer {}", "error refused {}"]);
  });
});
