// Links to the dead letters of an alert or a client. A link appears only if such letters exist.
import { useEffect, useState } from "preact/hooks"
import { sumOf } from "../../../base/std/collections.ts"
import type { ClientSectionProps } from "../../../dashboard/slots.ts"
import { ask, isOpen, withQuery } from "../../../dashboard/state/api.ts"
import { useLive } from "../../../dashboard/state/live.ts"
import { go } from "../../../dashboard/state/route.ts"
import type { ClientName } from "../../../dashboard/state/tenants.ts"
import type { AlertRow, othersInRow } from "../../../metrics/AlertRow.ts"
import type { EntryPage, ListedEntry } from "../api.ts"
import { letterTexts as t } from "./texts.ts"

interface Subject {
  readonly receiver?: string | undefined
  readonly tenant?: string | undefined
  readonly reason?: string | undefined
  readonly isClient?: boolean
}

const subjectOfClient = ({ id, tenant }: ClientName): Subject => ({ receiver: id, tenant, isClient: true })

/** The login of a tenant sees only its own entries, and these name no tenant. */
const seenTenant = ({ tenant }: Subject): string | undefined => isOpen("tenants") ? tenant : undefined

const pathOf = (subject: Subject): string =>
  withQuery("dead-letters", {
    receiver: subject.receiver,
    reason: subject.reason,
    tenant: seenTenant(subject),
    limit: subject.isClient ? undefined : 2
  })

/** A bridge, or the client of another tenant, may have the same name as a client. */
const entriesOf = (subject: Subject, page: EntryPage | undefined): ReadonlyArray<ListedEntry> =>
  page?.dead_letters.filter(({ kind, tenant }) =>
    !subject.isClient || (kind === "client" && tenant === seenTenant(subject))
  ) ?? []

/** Opens the list, or the entry if there is only one. */
const open = (subject: Subject, entries: ReadonlyArray<ListedEntry>): void => {
  const filters = Object.entries({ receiver: subject.receiver, reason: subject.reason, of: seenTenant(subject) })
  const given = filters.flatMap(([name, value]) => value === undefined ? [] : [[name, value]])
  go("dead-letters", entries.length === 1 ? entries[0]?.id : undefined, new URLSearchParams(given))
}

export const ClientLetters = ({ name }: ClientSectionProps) => {
  const subject = subjectOfClient(name)
  const entries = entriesOf(subject, useLive<EntryPage>(pathOf(subject)).value)
  return entries.length === 0 ? null : (
    <div class="row bar">
      <h3>{t.title}</h3>
      <button onClick={() => open(subject, entries)}>{t.ofClient(sumOf(entries, ({ messages }) => messages))}</button>
    </div>
  )
}

/** By the kind of an alert. The letters of the other kinds have several reasons. */
const reasons = new Map([
  ["abandoned_sessions", "session_expired"],
  ["jobs_given_up", "job_failed"],
  ["message_missed", "withheld"],
  ["message_rejected", "rejected"],
  ["message_too_large", "too_large"]
])

type Alerts = readonly [AlertRow, ...Array<AlertRow>]

const subjectOfAlerts = ([{ client_id, kind, node, subject, tenant }, ...others]: Alerts): Subject => {
  const reason = reasons.get(kind)
  if (others.length > 0) return { reason }
  if (client_id !== undefined) return { ...subjectOfClient({ id: client_id, tenant }), reason }
  if (subject === node || subject === ("(others)" satisfies typeof othersInRow)) return { reason }
  // The alerts of sessions name a bridge or a message rule by its zone.
  return { receiver: /^(?:bridge|rule):([^:]+)/.exec(subject)?.[1] ?? subject, reason }
}

/** There can be more alerts than the page's stream takes requests. So the link asks by itself, after each new loss. */
export const AlertLink = ({ of }: { readonly of: Alerts }) => {
  const subject = subjectOfAlerts(of)
  const path = pathOf(subject)
  const [page, setPage] = useState<EntryPage>()
  useEffect(() => {
    let isWanted = true
    // The alert is complete without its link, so an error only leaves the link out.
    void ask<EntryPage>(path).catch(() => undefined).then((found) => isWanted && setPage(found))
    return () => void (isWanted = false)
  }, [path, sumOf(of, ({ count }) => count)])
  const entries = entriesOf(subject, page)
  return entries.length === 0 ? null : <button onClick={() => open(subject, entries)}>{t.title}</button>
}
