import { expect, test } from "bun:test";
import { OutageReports } from "../../../../src/library/bullmq/outage-reports.ts";
import { connectionError, MufakatError } from "../../../../src/library/client/errors.ts";
import { tlsFailure } from "../../../../src/library/client/tls.ts";

const refused = connectionError("http://node1:8001", "ECONNREFUSED", "definite");
const noLeader = new MufakatError("no_leader", "There is no leader.", { retryable: true });

/** Fails an attempt every second. @returns the seconds at which the watch reports the outage */
function reports(watch: OutageReports, cause: MufakatError, first: number, last: number): number[] {
  const seconds = Array.from({ length: last - first + 1 }, (_, at) => first + at);
  return seconds.filter((second) => watch.failed(cause, second * 1000));
}

/** Returns a new watch whose client has already received an answer for another BullMQ object. */
function afterAnswer(): OutageReports {
  const client = {};
  new OutageReports(client).answered();
  return new OutageReports(client);
}

test("a cluster that has never answered is reported at once, and then every ten seconds", () => {
  expect(reports(new OutageReports({}), refused, 0, 25)).toEqual([0, 10, 20]);
});

test("a proxy's own error counts as no answer, and a node's refusal is left to its call", () => {
  const badGateway = new MufakatError("bad_reply", "502", { retryable: true });
  expect(reports(new OutageReports({}), badGateway, 0, 5)).toEqual([0]);
  expect(reports(afterAnswer(), badGateway, 0, 35)).toEqual([30]);
  expect(reports(new OutageReports({}), new MufakatError("forbidden", ""), 0, 35)).toEqual([]);
});

test("a certificate that expires later is reported at once", () => {
  expect(reports(afterAnswer(), tlsFailure("https://node1:8001", "CERT_HAS_EXPIRED")!, 0, 5)).toEqual([0]);
});

test("an outage is reported once it has lasted 30 seconds", () => {
  expect(reports(afterAnswer(), refused, 0, 45)).toEqual([30, 40]);
  expect(reports(new OutageReports({}), noLeader, 0, 45)).toEqual([30, 40]);
});

test("passing outages do not add up across an answer or a quiet time", () => {
  const watch = afterAnswer();
  expect(reports(watch, refused, 0, 20)).toEqual([]);
  watch.answered();
  expect(reports(watch, refused, 21, 40)).toEqual([]);
  expect(reports(watch, refused, 60, 80)).toEqual([]);
});
