// The dates in a build. They come from the sources, so two builds of one commit are the same.
import { spawnSync } from "node:child_process"

const dayMillis = 86_400_000

/**
 * Returns the date for all files of a release, in seconds since 1970: SOURCE_DATE_EPOCH, else the date of the commit,
 * else 0.
 */
export const sourceDate = (): number => {
  const given = process.env["SOURCE_DATE_EPOCH"]
  if (given !== undefined && /^\d+$/.test(given)) return Number(given)
  const { stdout } = spawnSync("git", ["log", "-1", "--format=%ct"], { cwd: import.meta.dirname, encoding: "utf8" })
  return /^\d+$/.test(stdout?.trim() ?? "") ? Number(stdout.trim()) : 0
}

/**
 * The broker takes an earlier system time for unset (src/base/otp/SteadyClock.ts), in ms. The margin of a day covers a committer
 * with a wrong time zone. A date that is still in the future is wrong, and gives 0.
 */
export const buildDate = (): number => {
  const millis = Math.max(0, sourceDate() * 1000 - dayMillis)
  return millis < Date.now() ? millis : 0
}
