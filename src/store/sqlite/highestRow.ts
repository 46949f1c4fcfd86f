// Reads and writes the row with the highest numbers and the time of the last commit. It has no room for a checksum.
// Invariant: a flipped bit frees no number that is in use, and does not move the time from which expiry continues.
import type { StoredHighest } from "../Engine.ts"
import { checksumOf } from "./checksum.ts"
import { BrokenStructure, storeError } from "./failures.ts"
import { storeVersion, timeChecksumTable } from "./schema.ts"
import type { Statements } from "./Statements.ts"

/** SQLite stores a time of today in six bytes. */
const timeBits = 48

const checksumOfTime = (time: number): number => checksumOf(time, 0, Uint8Array.of(0))

const hasChecksum = (statements: Statements): boolean =>
  statements.all("SELECT 1 FROM sqlite_master WHERE name = 'time_checksum'").length > 0

/** The store of an earlier release lacks this table. On a full disk, a later start adds it. */
export const addTimeChecksum = (statements: Statements): void => {
  try {
    if (!hasChecksum(statements)) statements.exec(timeChecksumTable)
  } catch (error) {
    if (storeError("", error).kind !== "full") throw error
  }
}

export const writeHighest = (statements: Statements, { committedAt, message, session }: StoredHighest): void => {
  statements.run("UPDATE highest SET session = ?, message = ?, committed_at = ?", session, message, committedAt)
  if (hasChecksum(statements)) statements.run("REPLACE INTO time_checksum VALUES(1, ?)", checksumOfTime(committedAt))
}

export const readHighest = (statements: Statements, version: number): StoredHighest => {
  const messages = version < storeVersion ? "message" : "shared_message"
  const [{ committed_at, message, session } = {}] = statements.all(
    "SELECT max(session, (SELECT ifnull(max(session), 0) FROM session)) AS session, " +
      `max(message, (SELECT ifnull(max(message), 0) FROM ${messages})) AS message, committed_at FROM highest`
  )
  if (typeof session !== "number" || typeof message !== "number" || typeof committed_at !== "number") {
    throw new BrokenStructure("highest")
  }
  return { session, message, committedAt: correctedTime(statements, committed_at) }
}

/** An earlier release changes the time without its checksum. So any difference of more than one bit is no damage. */
const correctedTime = (statements: Statements, time: number): number => {
  if (!Number.isInteger(time) || !hasChecksum(statements)) return time
  const checksum = statements.all("SELECT checksum FROM time_checksum")[0]?.["checksum"]
  const flipped = (bit: number) => Number(BigInt.asIntN(timeBits, BigInt(time) ^ 1n << BigInt(bit)))
  return Array.from({ length: timeBits }, (_, bit) => flipped(bit)).find((one) => checksumOfTime(one) === checksum) ??
    time
}
