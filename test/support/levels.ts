/**
 * The feature levels by number, for tests that run a group at one level. They do not derive from the tables of
 * the source, so such a test fails if a released behaviour moves to another level.
 */
export const CORRECTIONS_LEVEL = 6;
export const LEVEL_0_2 = 7;
export const WORKER_LEVEL = 9;
export const CONTINUITY_LEVEL = 10;
export const SQS_LEVEL = 12;
export const LEVEL_0_4 = 14;
export const LEVEL_0_5 = 15;
export const LEVEL_0_6 = 16;
export const LEVEL_0_7 = 17;
export const LEVEL_0_8 = 18;
