// Writes rows in store format 3. A node of 0.5.0 may adopt the store of this one, so the store keeps that format until
// the cluster's version rises. store/migration/format3/rows.ts describes the layouts, and reads them.
import { Effect } from "effect"
import { isMember } from "../../config/clusterErrors.ts"
import type { Settings } from "../../config/Settings.ts"
import type { SessionRow } from "../../store/Engine.ts"
import { KeptFormat } from "../../store/migration/EngineMigration.ts"
import {
  beforeOwner,
  beforeTerms,
  digestUnit,
  SessionFlag,
  type Terms,
  withBookmark
} from "../../store/migration/format3/rows.ts"
import { openNodeEngine } from "../../store/openEngine.ts"
import type { RecordWriter } from "../../store/records/RecordWriter.ts"
import { type RowWriters, writeSubscriptionHead } from "../../store/records/rows.ts"
import { formerMessage } from "./formerMessages.ts"
import { formerRecord } from "./formerRecord.ts"

/** `userEpoch` needs no place, because no deletion of a user is recorded before the version rises. */
const writeSession = (to: RecordWriter, row: SessionRow): void => {
  const { clientId, connected, expiresAt, expiryMillis, outdated, token = 0, userName, will, zone = "" } = row
  const by = joinOwner(joinTerms(will?.by ?? "", row), row.owner ?? "")
  to.uint8(
    (connected ? SessionFlag.Connected : 0) | (will === null ? 0 : SessionFlag.Will) |
      (zone === "" ? 0 : SessionFlag.Zone) | (by === "" ? 0 : SessionFlag.By) |
      (userName === undefined ? 0 : userName === null ? SessionFlag.NoUserName : SessionFlag.UserName) |
      (token === 0 ? 0 : SessionFlag.Token) | (outdated === true ? SessionFlag.Outdated : 0)
  )
  to.float64(expiryMillis)
  to.float64(expiresAt)
  to.text(clientId)
  if (will !== null) {
    to.float64(will.delaySeconds)
    to.float64(will.dueAt)
    to.data(will.packet)
  }
  if (zone !== "") to.text(zone)
  if (by !== "") to.text(by)
  if (typeof userName === "string") to.text(userName)
  if (token !== 0) to.float64(token)
}

const joinOwner = (by: string, owner: string): string => {
  if (owner === "") return by
  return by === "" ? `\0${owner}` : by.slice(0, -1) + beforeOwner + JSON.stringify(owner) + by.slice(-1)
}

const joinTerms = (by: string, { expirySetting, leftAt, reachesTenants, staleFrom }: Terms): string => {
  if (expirySetting === undefined && (leftAt ?? reachesTenants ?? staleFrom) === undefined) return by
  const more = ` ${reachesTenants === undefined ? "" : Number(reachesTenants)} ${staleFrom ?? ""}`.trimEnd()
  const text = `${expirySetting === undefined ? "" : expirySetting} ${leftAt ?? ""}${more}`
  return by === "" ? `\x01${text}` : `${by.slice(0, -1)}${beforeTerms}${text}"]`
}

export const formerWriters: RowWriters = {
  session: writeSession,
  subscription: (to, row) => {
    writeSubscriptionHead(to, row, row.bookmark === undefined ? 0 : withBookmark)
    if (row.bookmark !== undefined) to.text(row.bookmark)
  },
  awaitingPubrel: (to, digest) => to.float64(((digest >>> 0) + 1) * digestUnit),
  message: formerMessage,
  record: formerRecord
}

/** The stores that `open` opens keep their format, if these are the settings of a cluster's member. */
export const keepingFormat = <A, E, R>(settings: Settings, open: Effect.Effect<A, E, R>): Effect.Effect<A, E, R> =>
  Effect.provideService(open, KeptFormat, isMember(settings) ? formerWriters : undefined)

export const openKeepingFormat: typeof openNodeEngine = (settings, log) =>
  keepingFormat(settings, openNodeEngine(settings, log))
