// Responds to the requests about the alerts of this node, and about the silences of the cluster.
import { Effect, Struct } from "effect"
import { latestTime } from "../../access/latestTime.ts"
import { atOnce } from "../../base/otp/inSlices.ts"
import { sumOf } from "../../base/std/collections.ts"
import { shownClient } from "../../config/sessionIds.ts"
import { nodeOfWorker } from "../../config/workerSettings.ts"
import { KnownDevices } from "../../manage/clients/KnownDevices.ts"
import { Invalid, refuse } from "../../manage/errors.ts"
import { activeRows, alertRow, rowsIn, systemNow } from "../../manage/health/alertRows.ts"
import { fitsSubject, isInForce, type Silence, silenceKind, silenceName } from "../../manage/health/Silence.ts"
import { withinLimit } from "../../manage/pages.ts"
import { Author } from "../../manage/Principal.ts"
import { scopeOf } from "../../manage/Scope.ts"
import {
  auditInBulk,
  awaitDisk,
  changedNothing,
  commitChange,
  type Handlers,
  logChange,
  orNotFound,
  requireWritable
} from "../../manage/server/Handlers.ts"
import { type Parts, runInSlices } from "../../manage/server/NodeParts.ts"
import { checkCursor, makePage } from "../../manage/server/pageResponse.ts"
import { healthOf } from "../../metrics/AlertRow.ts"
import { isLoss } from "../../metrics/Alerts.ts"
import type { Acknowledgement, AlertsApi, NewSilence } from "./api.ts"
import { combinedActive, maxListed } from "./combineAlerts.ts"

type Needs = Parts<
  | "alertKinds"
  | "auditLog"
  | "builtIn"
  | "catchUp"
  | "clusteredNode"
  | "currentSettings"
  | "extensions"
  | "journal"
  | "log"
  | "monitor"
  | "scheduler"
>

export const handlers: Handlers<typeof AlertsApi, Needs> = (node) => ({
  active: Effect.fnUntraced(function* ({ query }) {
    const scope = yield* scopeOf(node, query)
    yield* node.monitor.look
    const alerts = rowsIn(node, scope, node.log.alerts.active)
    return combinedActive([{ health: healthOf(alerts), total: alerts.length, alerts }])
  }),
  history: Effect.fnUntraced(function* ({ query: { kind, subject, ...query } }) {
    const scope = yield* scopeOf(node, query)
    yield* checkCursor(query)
    const limit = Math.min(withinLimit(query.limit, 100), maxListed)
    const { next, rows, total } = atOnce(makePage({ ...query, limit, order: "desc" }, {
      entries: rowsIn(node, scope, node.log.alerts.ended),
      nameOf: (row) => row.id,
      searchedOf: (row) => row.subject,
      keyOf: (row) => row.ended_at ?? 0,
      matches: (row) => row.kind === (kind ?? row.kind) && row.subject === (subject ?? row.subject),
      rowOf: (row) => row
    }))
    return { total, next, limit, alerts: rows }
  }),
  clearHistory: Effect.fnUntraced(function* () {
    const { alerts, alerts: { ended } } = node.log
    for (const alert of ended) alerts.remove(alert)
    yield* ended.length === 0
      ? changedNothing
      : commitChange(node, "history of alerts deleted", { alerts: ended.length })
    return { deleted: ended.length }
  }),
  kinds: () =>
    Effect.succeed({
      kinds: Array.from(node.alertKinds.values(), ({ advice, concern, ends, manual, name, severity, title }) => (
        { name, severity, title, advice, manual, needs_acknowledgement: ends === "acknowledgement", concern }
      ))
    }),
  acknowledge: ({ payload }) => auditInBulk(node, acknowledge(node, payload)),
  silences: () =>
    Effect.sync(() => ({
      silences: [...node.builtIn.records.of(silenceKind).all()].filter((one) => isInForce(one, systemNow(node)))
        .sort((one, other) => one.since - other.since).map(asListed)
    })),
  matches: ({ query: { is_pattern, kind, subject } }) =>
    runInSlices(node, function* () {
      const fits = (one: string) =>
        subject === undefined || one === subject || (is_pattern === "true" && fitsSubject(subject, one))
      let devices = 0
      for (const device of subject === undefined ? [] : node.extensions.get(KnownDevices)?.all() ?? []) {
        if (device !== undefined && fits(shownClient(device.clientId))) devices++
        yield 2
      }
      const alerts = activeRows(node).filter((row) =>
        row.kind === (kind ?? row.kind) &&
        (fits(row.subject) || (row.subject === row.node && fits(nodeOfWorker(row.node) ?? row.node)))
      )
      return { alerts: alerts.length, devices }
    }),
  silence: ({ payload }) => addSilence(node, payload),
  unsilence: Effect.fnUntraced(function* ({ query: { kind, subject } }) {
    yield* requireWritable(node)
    const removed = node.builtIn.records.of(silenceKind).remove(silenceName(kind, subject))
    const { batch } = yield* orNotFound(removed, "there is no silence with this kind and subject")
    yield* commitChange(node, "silence removed", { kind, subject }, batch)
  })
})

const invalid = (message: string) => new Invalid({ message })

/** A stored alert may have a kind that this build does not declare. */
const checkKind = (
  { alertKinds, log }: Parts<"alertKinds" | "log">,
  name: string | null | undefined
) =>
  typeof name !== "string" || alertKinds.has(name) || log.alerts.active.some(({ kind }) => kind.name === name)
    ? Effect.void
    : Effect.fail(invalid(`kind: there is no kind ${JSON.stringify(name.slice(0, 100))}. See emqttd ctl alerts kinds.`))

const acknowledge = Effect.fnUntraced(function* (node: Needs, { alerts: named, all, kind }: Acknowledgement) {
  if (sumOf([named, kind, all], (field) => Number(field !== undefined)) !== 1) {
    return yield* invalid("give exactly one of alerts, kind and all")
  }
  yield* checkKind(node, kind)
  const { alerts } = node.log
  const by = yield* Author
  const waiting = () => alerts.active.filter(isLoss)
  const seen = new Map(named?.map(({ count, id }) => [id, count]))
  const selected = waiting().filter((alert) => all === true || alert.kind.name === kind || seen.has(alert.id))
  for (const alert of selected) alerts.acknowledge(alert, by, seen.get(alert.id))
  const acknowledged = selected.map((alert) => alertRow(node, alert))
  for (const { count, kind, subject } of acknowledged) {
    yield* logChange(node, "alert acknowledged", { kind, subject, count })
  }
  yield* selected.length === 0 ? changedNothing : awaitDisk(node)
  return { acknowledged, remaining: waiting().length }
})

const longestText = 1_000

/** A store would change half of a surrogate pair, and PostgreSQL takes no null character. */
const isStorable = (text: string): boolean => text.length <= longestText && text.isWellFormed() && !text.includes("\0")

const addSilence = Effect.fnUntraced(function* (node: Needs, wanted: NewSilence) {
  const { kind = null, milliseconds, note = "", subject = null } = wanted
  const since = systemNow(node)
  const until = milliseconds === null ? null : Math.ceil(since + milliseconds)
  if (kind === null && subject === null) return yield* invalid("give a kind, a subject, or both")
  if (subject === "") return yield* invalid("subject: must not be empty. Leave it out to silence all subjects.")
  if (!isStorable(subject ?? "") || !isStorable(note)) {
    return yield* invalid(`subject and note are text of at most ${longestText} characters`)
  }
  if (until !== null && (until <= since || until > latestTime)) {
    return yield* invalid("milliseconds: a silence must last longer than 0, and end by the year 9999 or never")
  }
  yield* checkKind(node, kind)
  yield* requireWritable(node)
  const silences = node.builtIn.records.of(silenceKind)
  // An ended silence has no effect, so it needs no timer.
  for (const old of [...silences.all()]) if ((old.until ?? Infinity) <= since) silences.remove(old.name)
  const silence = {
    name: silenceName(kind, subject),
    kind,
    subject,
    ...wanted.is_pattern && { is_pattern: true },
    note,
    by: yield* Author,
    since,
    until
  }
  if (!silences.hasRoomFor(silence.name)) return yield* refuse(`there are ${silences.limit} silences already`)
  yield* commitChange(node, "silence added", {
    kind: kind ?? undefined,
    subject: subject ?? undefined,
    until: until === null ? "for ever" : new Date(until).toISOString(),
    note: note || undefined
  }, silences.put(silence).batch)
  return asListed(silence)
})

const asListed = (silence: Silence) => Struct.omit(silence, ["name"])
