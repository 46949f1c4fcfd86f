// The audit log: who has changed what through this node. It keeps the latest entries as records of the node's store.
// The store is read at the first use, so the log costs nothing at the start.
import { Effect, Option, Record, Schema } from "effect"
import { randomBytes } from "node:crypto"
import { readRoundedJson } from "../../base/platform/json/readJson.ts"
import { surplusOf } from "../../base/std/Shares.ts"
import { tenantNameOf } from "../../config/tenantNames.ts"
import { fieldsAsTexts, type LogFields, withShownId } from "../../metrics/EventLog.ts"
import { upkeepFailed } from "../../metrics/generalAlerts.ts"
import { eachRecord } from "../../store/eachRecord.ts"
import type { StoreFailure } from "../../store/Engine.ts"
import { CurrentPrincipal } from "../Principal.ts"
import { nodeName, type Parts } from "../server/NodeParts.ts"
import { AuditEntry, maxAuditEntries } from "./AuditEntry.ts"

type Needs = Parts<"clusteredNode" | "currentSettings" | "engine" | "losses" | "services">

export const auditKind = "audit"
/** A change does not wait longer for a slow store to read the former entries. */
const restoreMillis = 1_000

/** Viewers read the audit log, so it drops fields with such names. */
const secretName = /password|secret|token/i

const isEntry = Schema.is(AuditEntry)

export type KeyedEntries = ReadonlyArray<readonly [key: string, entry: AuditEntry]>

export class AuditLog {
  private readonly node: Needs
  /** A key begins with the broker's time, so a wrong system clock does not change the order. */
  private readonly entries = new Map<string, AuditEntry>()
  private lastTime = 0
  private isRestored = false

  constructor(node: Needs) {
    this.node = node
  }

  /** The entry joins the next batch of the journal, and replaces the one with the key `former`. Returns its key. */
  add(by: string, action: string, fields: LogFields, former?: string): Effect.Effect<string> {
    const { clock, now } = this.node.services.scheduler
    this.lastTime = Math.max(this.lastTime + 1, Math.floor(now * 1_000))
    // The random part keeps the keys of two nodes apart after a hand-over.
    const key = former ?? `${String(this.lastTime).padStart(18, "0")}-${randomBytes(3).toString("hex")}`
    const at = Math.round(clock.toSystemTime(now))
    const time = this.node.clusteredNode?.time
    const shown = Record.filter(fieldsAsTexts(withShownId(fields)), (_, name) => !secretName.test(name))
    const order = time === undefined ? {} : { order: time.ofTimestamps() }
    return Effect.flatMap(Effect.serviceOption(CurrentPrincipal), (principal) => {
      const tenant = Option.getOrUndefined(principal)?.tenant
      const author = { by, ...tenant && { tenant: tenantNameOf(tenant) } }
      return Effect.as(
        this.put([[key, { node: nodeName(this.node), at, ...author, action, fields: shown, ...order }]]),
        key
      )
    })
  }

  put(entries: KeyedEntries): Effect.Effect<void> {
    const { journal, log } = this.node.services
    for (const [key, entry] of entries) {
      this.entries.set(key, entry)
      journal.putRecord(auditKind, key, Buffer.from(JSON.stringify(entry)))
    }
    return Effect.catch(
      Effect.timeout(this.restore(), restoreMillis),
      ({ message }) =>
        Effect.sync(() => log.warning("audit log: cannot read the former entries", { reason: message }, upkeepFailed))
    ).pipe(Effect.map(() => this.trim()))
  }

  /** The latest entry comes first. */
  list(): Effect.Effect<KeyedEntries, StoreFailure> {
    return Effect.map(this.restore(), () => {
      this.trim()
      return [...this.entries].sort(([one], [other]) => one < other ? 1 : -1)
    })
  }

  remove(keys: ReadonlyArray<string>): void {
    for (const key of keys) {
      this.entries.delete(key)
      this.node.services.journal.deleteRecordLazily(auditKind, key)
    }
  }

  private restore(): Effect.Effect<void, StoreFailure> {
    const { engine, losses } = this.node
    if (this.isRestored || engine === undefined) return Effect.void
    return eachRecord(engine, auditKind, (row) => {
      const entry = readRoundedJson(Buffer.from(row.value).toString())
      if (isEntry(entry)) this.entries.set(row.key, entry)
      else losses.reportUndecodable(row)
    }).pipe(Effect.map(() => void (this.isRestored = true)))
  }

  /** Tenants get at most half of a full log. The one with the most entries loses its oldest. */
  private trimTenants(): void {
    const ofTenants = [...this.entries].flatMap(([key, { tenant }]) => tenant === undefined ? [] : [{ key, tenant }])
      .sort((one, other) => one.key < other.key ? -1 : 1)
    const excess = Math.min(this.entries.size - maxAuditEntries, ofTenants.length - maxAuditEntries / 2)
    this.remove(surplusOf(ofTenants, ({ tenant }) => tenant, excess).map(({ key }) => key))
  }

  private trim(): void {
    if (this.entries.size > maxAuditEntries) this.trimTenants()
    if (this.entries.size > maxAuditEntries) this.remove([...this.entries.keys()].sort().slice(0, -maxAuditEntries))
  }
}

declare module "../server/NodeParts.ts" {
  interface NodeParts {
    readonly auditLog: AuditLog
  }
}
