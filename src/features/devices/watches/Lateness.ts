// The devices or topics that one scan has found late. All times are in ms on the broker's clock.
// Invariant: what was late stays late until there is a later sign of life, also during a grace period.
import { getOrInsert } from "../../../base/std/collections.ts"
import { isOfTenant, shownClient } from "../../../config/sessionIds.ts"
import type { Parts } from "../../../manage/server/NodeParts.ts"
import type { AlertKind } from "../../../metrics/AlertKind.ts"
import type { Finding } from "../../../metrics/Alerts.ts"
import { AlertSlots, otherSubjects, type Subject } from "../../../metrics/AlertSlots.ts"
import type { WatchSettings } from "../settings/watches.ts"

export const timeText = ({ services }: Parts<"services">, at: number): string =>
  `${new Date(services.scheduler.clock.toSystemTime(at)).toISOString().slice(0, 19).replace("T", " ")} UTC`

export interface Moment {
  readonly now: number
  /** See `Uptime.cutoff`. */
  readonly cutoff: (limit: number) => number
}

export class Lateness {
  /** When each was first found late, by client id or topic. */
  readonly foundAt = new Map<string, number>()
  /** By the name of the watch. */
  readonly counts = new Map<string, { covered: number; late: number }>()
  private readonly before: ReadonlyMap<string, number>
  private readonly kind: AlertKind
  /** Those that have their own alert keep it. */
  private readonly slots = new AlertSlots<Subject>()
  private readonly named = new Map<string, Finding>()
  private isAnyNew = false

  constructor(kind: AlertKind, before: ReadonlyMap<string, number>, alerted: Iterable<Subject>) {
    this.kind = kind
    this.before = before
    for (const one of alerted) this.slots.put(one)
  }

  get hasChanged(): boolean {
    return this.isAnyNew || this.foundAt.size !== this.before.size
  }

  wasLate(name: string): boolean {
    return this.before.has(name)
  }

  isLate(name: string, { cutoff, now }: Moment, limit: number, lastAt: number): boolean {
    if (lastAt > now - limit) return false
    return lastAt <= cutoff(limit) || lastAt < (this.before.get(name) ?? -Infinity)
  }

  count({ name }: WatchSettings, isLate: boolean): void {
    const counts = getOrInsert(this.counts, name, () => ({ covered: 0, late: 0 }))
    counts.covered++
    if (isLate) counts.late++
  }

  add(name: string, now: number, describe: () => Omit<Finding, "kind" | "subject">): void {
    if (this.foundAt.has(name)) return
    this.foundAt.set(name, this.before.get(name) ?? now)
    this.isAnyNew ||= !this.before.has(name)
    const subject = shownClient(name)
    if (!this.slots.has(subject)) {
      const one = { subject, clientId: isOfTenant(name) ? name : undefined }
      if (!this.slots.hasRoomFor(one)) return
      const displaced = this.slots.put(one)
      if (displaced !== undefined) this.named.delete(displaced.subject)
    }
    this.named.set(subject, { ...describe(), kind: this.kind, subject })
  }

  /** One finding stands for all above the limit of alerts. */
  findings(describeOthers: (count: number) => string): ReadonlyArray<Finding> {
    const named = [...this.named.values()]
    const count = this.foundAt.size - named.length
    if (count === 0) return named
    return [...named, { kind: this.kind, subject: otherSubjects, count, message: describeOthers(count) }]
  }
}
