// The devices or topics that one scan has found late. All times are in ms on the broker's clock.
// Invariant: what was late stays late until there is a later sign of life, also during a grace period.
import { getOrInsert } from "../../../base/std/collections.ts"
import type { Parts } from "../../../manage/server/NodeParts.ts"
import { isAtLeast } from "../../../metrics/AlertKind.ts"
import type { WatchSettings } from "../settings/watches.ts"
import type { Failure } from "./Failures.ts"

/** Messages have UTC. Channels and the dashboard rewrite it for their readers (base/std/replaceUtcTimes.ts). */
export const timeText = ({ scheduler }: Parts<"scheduler">, at: number): string =>
  `${new Date(scheduler.clock.toSystemTime(at)).toISOString().slice(0, 19).replace("T", " ")} UTC`

export interface Moment {
  readonly now: number
  /** False while a linked node has not told what it knows. */
  readonly isSure: boolean
  /** See `Uptime.cutoff`. */
  readonly cutoff: (limit: number) => number
}

export class Lateness {
  /** When each was first found late, by client id or topic. */
  readonly foundAt = new Map<string, number>()
  /** By the name of the watch. */
  readonly counts = new Map<string, { covered: number; late: number; failed: number; notInstalled: number }>()
  /** A device that is not installed is late, but has not failed. One that flaps has failed, but is not late. */
  readonly failures = new Map<string, Failure>()
  private readonly before: Map<string, number>
  private isAnyNew = false

  constructor(before = new Map<string, number>()) {
    this.before = before
  }

  get hasChanged(): boolean {
    return this.isAnyNew || this.foundAt.size !== this.before.size
  }

  wasLate(name: string): boolean {
    return this.before.has(name)
  }

  /** Takes over what another node has found. */
  inherit(name: string, foundAt: number): void {
    this.isAnyNew ||= !this.before.has(name)
    this.before.set(name, foundAt)
  }

  isLate(name: string, { cutoff, now }: Moment, limit: number, lastAt: number): boolean {
    if (lastAt > now - limit) return false
    return lastAt <= cutoff(limit) || lastAt < (this.before.get(name) ?? -Infinity)
  }

  count({ name }: WatchSettings, isLate: boolean, isInstalled = true): void {
    const counts = getOrInsert(this.counts, name, () => ({ covered: 0, late: 0, failed: 0, notInstalled: 0 }))
    counts.covered++
    if (isLate) counts.late++
    if (isLate && isInstalled) counts.failed++
    if (!isInstalled) counts.notInstalled++
  }

  add(name: string, now: number): void {
    this.foundAt.set(name, this.before.get(name) ?? now)
    this.isAnyNew ||= !this.before.has(name)
  }

  /** If several watches miss the same device or topic, the first of the most severe ones reports it. */
  fail(failure: Failure): void {
    const known = this.failures.get(failure.key)
    if (known === undefined || !isAtLeast(known.watch.severity, failure.watch.severity)) {
      this.failures.set(failure.key, failure)
    }
  }
}
