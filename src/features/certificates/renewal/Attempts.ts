// The back-off between the orders at an ACME server. An attempt counts from its beginning and is written to a file, so
// a broker that keeps crashing stays within the rate limits too.
import { Result, Schema } from "effect"
import * as path from "node:path"
import { readDataFile, replaceDataFile } from "../../../base/platform/dataFiles.ts"
import { readRoundedJson } from "../../../base/platform/json/readJson.ts"
import { backoffMillis } from "../../../base/std/backoff.ts"
import { tryOr } from "../../../base/std/errors.ts"

/** The attempts since the last success. Nodes send this to each other, so it may only gain fields. */
const Attempts = Schema.Struct({
  /** A digest of `[acme]`. Other settings begin anew. */
  settings: Schema.String,
  count: Schema.Finite,
  /** The number of attempts that have reached a validation. */
  validations: Schema.Finite,
  /** The times of the first and the last one, in ms since 1970. */
  since: Schema.Finite,
  at: Schema.Finite,
  waitMillis: Schema.Finite,
  /** The part of the wait that a reload does not shorten, such as the CA's Retry-After. */
  leastMillis: Schema.Finite,
  failure: Schema.optionalKey(Schema.Struct({ code: Schema.String, reason: Schema.String }))
})
export type Attempts = typeof Attempts.Type

const longestRetryMillis = 15 * 60_000
/** Let's Encrypt allows five failed validations an hour. The first four come within ten minutes. */
const afterReloadMillis = 30 * 60_000

export const noAttempts = (settings: string): Attempts => ({
  settings,
  count: 0,
  validations: 0,
  since: 0,
  at: 0,
  waitMillis: 0,
  leastMillis: 0
})

/** A CA that is down is asked again after 5 s, 10 s, 20 s and so on, and then every 15 minutes. */
export const begun = (before: Attempts, now: number): Attempts => ({
  ...before,
  count: before.count + 1,
  since: before.count === 0 ? now : before.since,
  at: now,
  waitMillis: backoffMillis(5_000, longestRetryMillis, before.count),
  leastMillis: 0
})

/** A validation is repeated after 5 s, 50 s, 8 minutes and 83 minutes, and then every six hours. */
export const validating = (before: Attempts): Attempts => ({
  ...before,
  validations: before.validations + 1,
  waitMillis: Math.max(before.waitMillis, Math.min(5_000 * 10 ** before.validations, 6 * 3_600_000))
})

/** The operator may have removed the cause. */
export const hastened = (before: Attempts): Attempts => ({
  ...before,
  waitMillis: Math.min(before.waitMillis, afterReloadMillis)
})

/** An attempt far in the future was made with a wrong clock, and does not count. */
export const nextAttemptAt = ({ at, leastMillis, waitMillis }: Attempts, now: number): number =>
  at > now + longestRetryMillis ? now : at + Math.max(waitMillis, leastMillis)

/** A load balancer gets this time to see that the node is ready, before the CA sends its challenge. */
const balancerMillis = 2 * 60_000

/** True during the first attempt, and around the later ones if the CA has got as far as a validation. */
export const expectsChallenge = (attempts: Attempts, now: number, isOrdering: boolean): boolean =>
  attempts.failure === undefined ||
  (attempts.validations > 0 && (isOrdering || nextAttemptAt(attempts, now) - now < balancerMillis))

const fileIn = (dataDir: string): string => path.join(dataDir, "acme-attempts.json")

export const readAttempts = (dataDir: string): Attempts =>
  Result.getOrElse(
    Schema.decodeUnknownResult(Attempts)(readRoundedJson(tryOr(() => readDataFile(fileIn(dataDir)), "") ?? "")),
    () => noAttempts("")
  )

/** Throws. */
export const writeAttempts = (dataDir: string, attempts: Attempts): void =>
  replaceDataFile(fileIn(dataDir), JSON.stringify(attempts))
