// Keeps the notification log of each channel as one record, as best effort: nothing waits for the store. Without the
// record, a restart repeats the begins of the active alerts.
import { Effect } from "effect"
import { readRoundedJson } from "../../../base/platform/json/readJson.ts"
import type { Parts } from "../../../manage/server/NodeParts.ts"
import { raisedBeside } from "../../../metrics/generalAlerts.ts"
import { eachRecord } from "../../../store/eachRecord.ts"
import type { Journal } from "../../../store/Journal.ts"
import { notificationLogKind } from "../../../store/StoredState.ts"
import type { LogState, NotificationLog } from "./NotificationLog.ts"

type Logs = ReadonlyMap<string, { readonly sender: { readonly log: NotificationLog } }>

const readMillis = 3_000
const format = 1

export class StoredLogs {
  private readonly journal: Journal
  /** The records that no channel has taken yet. */
  private readonly read = new Map<string, LogState>()
  /** The version of each log that the store has. */
  private readonly versions = new Map<string, number>()

  private constructor(journal: Journal) {
    this.journal = journal
  }

  static readonly load = Effect.fnUntraced(
    function* ({ engine, journal, log }: Parts<"engine" | "journal" | "log">) {
      const logs = new StoredLogs(journal)
      const notRead = (reason: string) =>
        Effect.sync(() => log.warning("the store does not say what the channels were told", { reason }, raisedBeside))
      yield* eachRecord(engine, notificationLogKind, ({ key, value }) => {
        const record = readRoundedJson(new TextDecoder().decode(value)) as (LogState & { format?: number }) | null
        if (record?.format === format) logs.read.set(key, record)
        logs.versions.set(key, 0)
      }).pipe(
        Effect.timeoutOrElse({ duration: readMillis, orElse: () => notRead("it does not respond") }),
        Effect.catch(({ message }) => notRead(message))
      )
      return logs
    }
  )

  restore(channel: string, log: NotificationLog, now: number): void {
    const state = this.read.get(channel)
    if (state !== undefined) log.restore(state, now)
    this.read.delete(channel)
    if (this.versions.has(channel)) this.versions.set(channel, log.version)
  }

  /** Writes only what has changed. */
  save(logs: Logs): void {
    for (const [name, { sender: { log } }] of logs) {
      if (log.version === (this.versions.get(name) ?? 0)) continue
      this.versions.set(name, log.version)
      this.journal.putRecord(notificationLogKind, name, Buffer.from(JSON.stringify({ format, ...log.state })))
    }
  }

  /** Deletes the records of the channels that are gone. */
  keepOnly(logs: Logs): void {
    this.read.clear()
    for (const name of this.versions.keys()) {
      if (!logs.has(name) && this.versions.delete(name)) this.journal.deleteRecord(notificationLogKind, name)
    }
  }
}
