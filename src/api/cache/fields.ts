import { z } from "zod";
import { limits } from "../../core/kernel/limits.ts";
import { AnyJson } from "../json-text.ts";
import { duration, Name } from "../names.ts";
import { Durability, replicated } from "../queues/fields.ts";
import { AnyContent } from "./content.ts";

export const CacheKey = Name;
export const CacheData = AnyJson;

const versionError = 'must be a version from a reply, or "none"';
/** The precondition of a write: the current version, or `none` to require that no value exists (rule C6). */
export const IfVersion = z.string({ error: versionError }).regex(/^[\w.~-]{1,64}$/, { error: versionError });
/** A value without a TTL lives until it is changed or evicted. */
export const CacheTtl = duration(limits.minCacheTtlMs, limits.maxCacheTtlMs);

/** The MESI state of this node's copy of the key (Papamarcos & Patel, ISCA 1984). */
const LineState = z.enum(["M", "E", "S", "I"]);
/** The MESI state for legacy clients, which do not know E (exclusive) and get S (shared) instead. */
const CacheState = z.enum(["M", "S", "I"]);

/** A value and where it came from. */
export const entryFields = {
  key: z.string(),
  /** The value, if it is JSON. */
  data: z.unknown().optional(),
  /** The value, if it is not JSON. */
  content: AnyContent.optional(),
  /** For legacy clients: whether the value came from memory or from the backing store. */
  source: z.enum(["cache (LRU)", "database (cached for future)"]),
  served_by: z.enum(["local", "owner", "home", "store", "origin"]),
  cache_state: CacheState,
  line_state: LineState,
  /** Opaque. Later versions of a key sort after earlier ones. */
  version: z.string(),
  /** Absent if the value has no TTL. */
  expires_in_ms: z.int().optional(),
};

/** The durability of a write, if the cache writes through to a store (rule C7). */
export const confirmedFields = { durability: Durability.optional(), ...replicated };
export const writtenFields = { key: z.string(), cache_state: CacheState, version: z.string(), ...confirmedFields };

/** The reasons why a read finds no value. */
export const missReasons = ["absent", "lost", "unreachable"] as const;
/** The errors of a write or delete. */
export const changeErrors = [
  "version_mismatch",
  "read_only_origin",
  "home_unreachable",
  "store_unavailable",
  "outcome_unknown",
] as const;
