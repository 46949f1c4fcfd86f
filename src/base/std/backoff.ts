// Exponential backoff (back-off) with jitter, for plain code. Effects use `Schedule`.

/** The delay doubles with each earlier retry, up to `maxMillis`. */
export const backoffMillis = (firstMillis: number, maxMillis: number, retries: number): number =>
  Math.min(maxMillis, firstMillis * 2 ** Math.min(retries, 40))

/** Varies the delay by up to `share` in both directions. `random` is in [0, 1). */
export const withJitter = (millis: number, share: number, random: number): number =>
  Math.round(millis * (1 + share * (2 * random - 1)))
