// Turns the failed devices or topics of a scan into findings. A failure gets its own alert, or joins the summary of its
// watch and tenant: when many fail together, or when no alert slot is free. Times are in ms on the broker's clock.
// Invariant: a failure stays in one alert until it ends, so that channels hear of it once.
import { Schema } from "effect"
import type { Work } from "../../../base/otp/inSlices.ts"
import { getOrInsert } from "../../../base/std/collections.ts"
import { counted } from "../../../base/std/text.ts"
import { isOfTenant, sessionIdOf, shownClient } from "../../../config/sessionIds.ts"
import type { TenantKey } from "../../../config/tenantNames.ts"
import type { AlertKind } from "../../../metrics/AlertKind.ts"
import { type Affected, maxAffected, type Outage } from "../../../metrics/AlertRow.ts"
import type { Finding } from "../../../metrics/Alerts.ts"
import { AlertSlots, asTopic, type Subject, withoutSlot } from "../../../metrics/AlertSlots.ts"
import type { WatchSettings } from "../settings/watches.ts"
import { type Cause, causes, type State } from "../state/causes.ts"

export interface Failure {
  /** The key of the client, or the topic. */
  readonly key: string
  readonly clientId?: string | undefined
  /** The tenant of the client, or that of the mount point in which a topic or a sensor is. */
  readonly tenant: TenantKey | undefined
  readonly watch: Pick<WatchSettings, "name" | "severity">
  readonly state: State | "in_alarm"
  readonly cause: Cause | "condition_met"
  /** As in "payload.temp is 9.5". */
  readonly values?: string | undefined
  readonly since: number
  /** The name that the operator has set. */
  readonly name: string | null
  readonly message: () => string
  /** The values that it may share with other failures. */
  readonly traits: () => Outage["common"]
}

export const Placement = Schema.Struct({
  isInSummary: Schema.Boolean,
  /** The time from which channels can know of the failure. It is null in a silence. */
  sequence: Schema.NullOr(Schema.Finite)
})
type Placement = typeof Placement.Type

/** The sequence of a failure that another node has told. Its alert had a slot there, and needs none here. */
export const inherited = 0

interface Surroundings {
  readonly now: number
  readonly isSilenced: (subject: string) => boolean
  readonly toSystemTime: (time: number) => number
}

/** More failures than this within this time are a mass outage. */
const maxAtOnce = 20
const atOnceMillis = 15_000
const namedInMessage = 3

const isTenantsSensor = ({ clientId, tenant }: Failure): boolean =>
  tenant !== undefined && clientId !== undefined && !isOfTenant(clientId)

const subjectOf = (failure: Failure): string =>
  isTenantsSensor(failure) ? asTopic(failure.key) : shownClient(failure.key)

/** A tenant sees the summary of its clients, but only the operator sees sensors. So these have a summary of their own. */
export const summaryKeyOf = (failure: Failure): string =>
  sessionIdOf(`(watch ${failure.watch.name})${isTenantsSensor(failure) ? " (sensors)" : ""}`, failure.tenant)

/**
 * Finds the few failures that lack a trait or the state of nearly all others. They probably have a cause of their own.
 * In the summary nobody would notice them, and it could not say what the others have in common.
 */
function* outliersOf(outage: ReadonlyArray<Failure>): Work<ReadonlySet<Failure>> {
  const marksOf = ({ state, traits }: Failure) => [state, ...traits().map(({ by, value }) => `${by} ${value}`)]
  const counts = new Map<string, number>()
  for (const failure of outage) {
    yield 2
    for (const mark of marksOf(failure)) counts.set(mark, (counts.get(mark) ?? 0) + 1)
  }
  const least = outage.length - Math.min(maxAtOnce, outage.length / 10)
  const usual = [...counts].filter(([, count]) => count >= least && count < outage.length)
  const outliers = new Set<Failure>()
  for (const failure of usual.length === 0 ? [] : outage) {
    yield 2
    const marks = marksOf(failure)
    if (!usual.every(([mark]) => marks.includes(mark))) outliers.add(failure)
  }
  return outliers
}

export class Failures {
  placements = new Map<string, Placement>()
  findings: ReadonlyArray<Finding> = []
  readonly kind: AlertKind
  private readonly noun: string

  constructor(kind: AlertKind, noun: string) {
    this.kind = kind
    this.noun = noun
  }

  /** Takes all failures of a scan. Returns true if the placements have changed. */
  *update(failures: Iterable<Failure>, around: Surroundings): Work<boolean> {
    const before = this.placements
    const slots = new AlertSlots<Subject>()
    const takeSlot = (one: Failure): boolean => slots.putIfFree({ clientId: one.clientId, subject: subjectOf(one) })
    const groups = new Map<string, Record<"all" | "fresh", Array<Failure>>>()
    for (const failure of failures) {
      yield 1
      const group = getOrInsert(groups, summaryKeyOf(failure), () => ({ all: [], fresh: [] }))
      group.all.push(failure)
      const former = before.get(failure.key)
      if (former === undefined || around.now - (former.sequence ?? 0) < atOnceMillis) group.fresh.push(failure)
      if (former?.isInSummary === false && former.sequence !== inherited) takeSlot(failure)
    }
    const placements = new Map<string, Placement>()
    const findings: Array<Finding> = []
    let hasChanged = false
    for (const [groupKey, { all, fresh }] of groups) {
      const members: Array<Member> = []
      const isOutage = fresh.length > maxAtOnce
      const outliers = yield* outliersOf(isOutage && fresh.some(({ key }) => !before.has(key)) ? fresh : [])
      for (const failure of all) {
        yield 2
        const subject = shownClient(failure.key)
        const former = before.get(failure.key)
        const isInSummary = former?.isInSummary ?? ((isOutage && !outliers.has(failure)) || !takeSlot(failure))
        const sequence = isInSummary && around.isSilenced(subject) ? null : former?.sequence ?? Math.round(around.now)
        hasChanged ||= sequence !== former?.sequence
        placements.set(failure.key, { isInSummary, sequence })
        if (isInSummary) members.push({ failure, sequence })
        else findings.push(this.findingOf({ failure, sequence }, around))
      }
      findings.push(...yield* this.summaryOf(groupKey, members, around))
    }
    this.placements = placements
    this.findings = findings
    return hasChanged || placements.size !== before.size
  }

  private findingOf(member: Member, around: Surroundings): Finding {
    const { clientId, key, message, since, watch: { severity } } = member.failure
    const affected = this.affectedOf(member, around)
    const own = { severity, advice: affected.advice, affected: [affected] }
    const subject = member.sequence === inherited ? withoutSlot(shownClient(key)) : subjectOf(member.failure)
    return { kind: this.kind, subject, clientId, since, message: message(), own }
  }

  /** A summary leaves out its silenced members, and is silenced if all are. */
  private *summaryOf(key: string, all: ReadonlyArray<Member>, around: Surroundings): Work<ReadonlyArray<Finding>> {
    const audible = all.filter(({ sequence }) => sequence !== null)
    const members = audible.length > 0 ? audible : all
    const first = members[0]?.failure
    if (first === undefined) return []
    let [common, since, isOneCause] = [first.traits(), first.since, true]
    for (const { failure } of members) {
      yield 2
      const traits = common.length === 0 ? [] : failure.traits()
      common = common.filter(({ by, value }) => traits.some((one) => one.by === by && one.value === value))
      since = Math.min(since, failure.since)
      isOneCause &&= failure.cause === first.cause
    }
    const affected = members.toSorted((one, other) => (other.sequence ?? 0) - (one.sequence ?? 0))
      .slice(0, maxAffected).map((one) => this.affectedOf(one, around))
    const { name: watch, severity } = first.watch
    const many = counted(members.length, this.noun)
    const message = [
      `The watch ${watch} ${first.state === "in_alarm" ? `has ${many} in alarm` : `misses ${many}`}.`,
      ...common.length === 0 ? [] : [`In common: ${common.map(({ by, value }) => `${by} ${value}`).join(", ")}.`],
      `The latest: ${affected.slice(0, namedInMessage).map(({ name, subject }) => name ?? subject).join(", ")}.`
    ].join(" ")
    return [{
      kind: this.kind,
      subject: withoutSlot(shownClient(key)),
      clientId: isOfTenant(first.clientId ?? "") ? key : undefined,
      count: members.length,
      since,
      message,
      own: {
        severity,
        advice: isOneCause ? this.adviceFor(first) : this.kind.advice,
        affected,
        outage: { watch, common },
        silenced: audible.length === 0
      }
    }]
  }

  private affectedOf({ failure, sequence }: Member, { toSystemTime }: Surroundings): Affected {
    const { cause, key, name, since, state, values } = failure
    const text = cause === "condition_met" ? "it meets the condition of its watch" : causes[cause].text
    return {
      subject: shownClient(key),
      name,
      state,
      cause,
      reason: `${text.charAt(0).toUpperCase()}${text.slice(1)}.`,
      advice: this.adviceFor(failure),
      ...values !== undefined && { values: `${values}.` },
      since: Math.round(toSystemTime(since)),
      sequence: sequence ?? 0
    }
  }

  /** The broker knows nothing about the sender of a silent topic. */
  private adviceFor({ cause, clientId }: Failure): string {
    const isOfTopic = cause === "condition_met" || (clientId === undefined && cause === "no_message")
    return isOfTopic ? this.kind.advice : causes[cause].advice
  }
}

interface Member extends Pick<Placement, "sequence"> {
  readonly failure: Failure
}
