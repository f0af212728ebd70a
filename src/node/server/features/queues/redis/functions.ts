import { limits } from "../../../../../core/kernel/limits.ts";
import { QUEUE_SETTINGS, type SettingKey, settingKey } from "../../../../../core/queue/queue-settings.ts";
import { COUNTERS } from "../../../../../core/queue/queue.ts";
import { DEFAULT_SETTINGS } from "../../../../../core/queue/settings.ts";
import { QUEUE_KEYS } from "./keys.ts";
import { type LuaFunction, luaFunction } from "../../../../io/redis/lua-function.ts";
import mayRun from "../../../../io/redis/may-run.lua" with { type: "text" };
import advance from "./lua/advance.lua" with { type: "text" };
import arrange from "./lua/arrange.lua" with { type: "text" };
import bounds from "./lua/bounds.lua" with { type: "text" };
import browse from "./lua/browse.lua" with { type: "text" };
import configure from "./lua/configure.lua" with { type: "text" };
import correctSchedule from "./lua/correct-schedule.lua" with { type: "text" };
import drop from "./lua/drop.lua" with { type: "text" };
import endings from "./lua/endings.lua" with { type: "text" };
import fireSchedule from "./lua/fire-schedule.lua" with { type: "text" };
import forget from "./lua/forget.lua" with { type: "text" };
import giveBack from "./lua/give-back.lua" with { type: "text" };
import holding from "./lua/holding.lua" with { type: "text" };
import leave from "./lua/leave.lua" with { type: "text" };
import look from "./lua/look.lua" with { type: "text" };
import messages from "./lua/messages.lua" with { type: "text" };
import pause from "./lua/pause.lua" with { type: "text" };
import places from "./lua/places.lua" with { type: "text" };
import publish from "./lua/publish.lua" with { type: "text" };
import publishing from "./lua/publishing.lua" with { type: "text" };
import purge from "./lua/purge.lua" with { type: "text" };
import purgePage from "./lua/purge-page.lua" with { type: "text" };
import queue from "./lua/queue.lua" with { type: "text" };
import rate from "./lua/rate.lua" with { type: "text" };
import receive from "./lua/receive.lua" with { type: "text" };
import receiving from "./lua/receiving.lua" with { type: "text" };
import redrive from "./lua/redrive.lua" with { type: "text" };
import removeSchedule from "./lua/remove-schedule.lua" with { type: "text" };
import requestIds from "./lua/request-ids.lua" with { type: "text" };
import setSchedule from "./lua/set-schedule.lua" with { type: "text" };
import settle from "./lua/settle.lua" with { type: "text" };
import settling from "./lua/settling.lua" with { type: "text" };
import statistics from "./lua/statistics.lua" with { type: "text" };
import subscribe from "./lua/subscribe.lua" with { type: "text" };
import taken from "./lua/taken.lua" with { type: "text" };
import views from "./lua/views.lua" with { type: "text" };
import worker from "./lua/worker.lua" with { type: "text" };

/**
 * The scripts implement the settings and message attributes up to this feature level. It is a number, so that it rises
 * only together with the scripts.
 */
export const SCRIPTS_LEVEL = 17;
export const SETTING_NAMES: readonly SettingKey[] = QUEUE_SETTINGS.filter(({ since }) => since <= SCRIPTS_LEVEL).map(
  settingKey,
);

/** 2025-01-01 in Unix seconds. Message numbers are µs since then, a range that lasts until 2053. */
export const EPOCH_SECONDS = 1_735_689_600;
/** Maximum messages of one kind that a call expires, drops or copies: a few ms of work. The next call continues. */
const PAGE = 250;

/** The prelude of every script: constants, the queue's keys, and the message state transitions. */
const prelude = [
  mayRun,
  `local EPOCH, OWN_KEYS, PAGE = ${EPOCH_SECONDS}, ${QUEUE_KEYS.length}, ${PAGE}`,
  `local MAX_IN_FLIGHT, MAX_RECEIVE_BYTES = ${limits.maxInFlight}, ${limits.maxReceiveBytes}`,
  `local MAX_WAIT_MS, MAX_SCHEDULES = ${2 * limits.maxWaitMs}, ${limits.maxSchedulesPerQueue}`,
  `local KEEP_KEYS_MS, KEEP_CLIENTS_MS = ${limits.idempotencyKeyKeepMs}, ${limits.requestClientKeepMs}`,
  `local KEEP_WORKERS_MS = ${limits.workerKeepMs}`,
  `local DEFAULT_SETTINGS = { ${SETTING_NAMES.map((name) => `${name} = ${DEFAULT_SETTINGS[name]}`).join(", ")} }`,
  `local SETTING_NAMES = { ${SETTING_NAMES.map((name) => `"${name}"`).join(", ")} }`,
  `local COUNTERS = { ${COUNTERS.map((name) => `"${name}"`).join(", ")} }`,
  queue,
  requestIds,
  messages,
  endings,
].join("\n");

/** Each script's body, preceded by the helpers that it needs. */
const bodies = {
  advance,
  leave,
  giveBack,
  taken,
  pause,
  purge,
  redrive,
  drop,
  forget,
  arrange,
  publish: [bounds, publishing, publish],
  receive: [rate, receiving, receive],
  configure: [rate, configure],
  look: [views, look],
  browse: [places, views, browse],
  statistics: [bounds, places, statistics],
  purgePage: [places, purgePage],
  settle: [settling, settle],
  subscribe: [rate, receiving, settling, holding, subscribe],
  worker: [holding, worker],
  setSchedule,
  removeSchedule,
  correctSchedule,
  fireSchedule: [bounds, publishing, fireSchedule],
};

export type QueueFunction = keyof typeof bodies;

/** For each script, a Lua condition under which it needs the helpers in lua/endings.lua even if no message is due. */
const needsEndings: Partial<Record<QueueFunction, string>> = {
  settle: "ARGV[3] == 'nack' or ARGV[3] == 'deadLetter'",
  giveBack: "true",
  drop: "true",
  purgePage: "true",
  subscribe: "ARGV[#ARGV] ~= ''",
};

/** The atomic scripts that implement queue operations. */
export const queueFunctions = Object.fromEntries(
  Object.entries(bodies).map(([name, body]) => {
    const needs = `local NEEDS_ENDINGS = ${needsEndings[name as QueueFunction] ?? "false"}`;
    return [name, luaFunction([needs, prelude, body].flat().join("\n"))];
  }),
) as Readonly<Record<QueueFunction, LuaFunction>>;
