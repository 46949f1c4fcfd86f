// Continues the broker's clock across restarts, and notices steps of the system clock (docs/reference/clock.md). Every
// deadline in the store is a time of the broker's clock. A start adds the downtime only as far as no known step can
// explain it. It also stores the downtimes that are in doubt, and refunds them when the system clock is set back.
// Invariant: the time of a commit minus the stored `behind` is the broker's time. Both change in the same commit.
import { Context, Effect } from "effect"
import type { Downtime } from "../../base/otp/Downtimes.ts"
import { isCalendarSet, sameMillis, type SteadyClock } from "../../base/otp/SteadyClock.ts"
import { clockNotSet, clockStepped } from "../../manage/node/alerts.ts"
import type { EventLog } from "../../metrics/EventLog.ts"
import { nothingIsLost, raisedBeside } from "../../metrics/generalAlerts.ts"
import { eachRecord } from "../../store/eachRecord.ts"
import type { Changes, Engine, RecordRow, StoreFailure } from "../../store/Engine.ts"
import type { Journal } from "../../store/Journal.ts"

export const clockKind = "clock"
/** While a deadline depends on the time of a crash, no two commits are further apart than this, in ms. */
export const maxSilenceMillis = 60 * 60_000
/** Smaller steps are stored, but not reported, in ms. */
const reportedFromMillis = 5_000
/** Both clocks count whole ms, so they seem to differ by this much. */
const jitterMillis = 2

/**
 * Set for a broker that adopts the store of another machine, whose system clock may differ. It has a time that the clock
 * of the dead broker would have reached by now, or 0.
 */
export const AdoptedAt = Context.Reference<number | undefined>("emqttd/AdoptedAt", { defaultValue: () => undefined })

/** How the broker's clock relates to the system clock. */
interface Offsets {
  /** `SteadyClock.behind`. */
  readonly behind: number
  /** The greatest `behind` so far, not rounded. A system clock that went back may return to it at any time. */
  readonly mostBehind: number
  /** False from a start with a wrong system clock until that clock is right. The next downtime is unknown then. */
  readonly isAnchored: boolean
  /** True while another machine has the store. It keeps the offsets of the owner, who may take the store back. */
  readonly isAdopted: boolean
}

interface Doubts {
  readonly downtimes: ReadonlyArray<Downtime>
  /** How far the system clock was ahead when it last changed the downtimes. */
  readonly behind: number
}

/** The state of the clock that a start reads from the store. */
interface Start {
  readonly stored: Offsets
  readonly doubts: Doubts
  /** The broker's time at the last commit. 0 if there was none. */
  readonly stoppedAt: number
  /** In ms. Undefined if the system clock cannot tell. */
  readonly downtime: number | undefined
  readonly isAdopted: boolean
}

export class StoredClock {
  private readonly clock: SteadyClock
  private readonly journal: Journal
  private readonly start: Start
  private offsets: Offsets
  /** Undefined while a commit may or may not have changed the records. */
  private committed: Offsets | undefined
  private ticked: Offsets
  private reportedBehind: number
  private doubtedBehind: number
  private committedDowntimes: ReadonlyArray<Downtime> | undefined
  /** When this run last tried to commit, or when it began. */
  private committedAt: number

  constructor(clock: SteadyClock, journal: Journal, start: Start) {
    const { doubts, downtime, isAdopted, stored } = start
    this.clock = clock
    this.journal = journal
    this.start = start
    this.committedAt = clock.now()
    this.committed = this.ticked = stored
    this.offsets = downtime === undefined || isAdopted || stored.isAdopted
      ? { ...stored, isAnchored: false, isAdopted }
      : stored
    // Downtime that does not count moves the system clock ahead too, and is no step.
    this.reportedBehind = start.stoppedAt === 0 ? clock.behind : Math.max(stored.behind, clock.behind)
    this.committedDowntimes = doubts.downtimes
    clock.downtimes.begin(doubts.downtimes, isAdopted ? 0 : downtime ?? 0)
    const isNew = clock.downtimes.all[0]?.endedAt !== doubts.downtimes[0]?.endedAt
    this.doubtedBehind = isNew ? Date.now() - clock.now() : doubts.behind
    this.reviewDowntimes()
  }

  /** The former process has run at least until then. */
  get stoppedAt(): number {
    return this.start.stoppedAt || this.clock.now()
  }

  /** It may have run until its next commit was due. Its clients count as connected until then. */
  get livedUntil(): number {
    return Math.min(this.stoppedAt + maxSilenceMillis, this.clock.now())
  }

  /** When its clients lost their connections, as far as is known. An adoption usually follows a crash at once. */
  get crashedAt(): number {
    return this.start.isAdopted ? this.livedUntil : this.stoppedAt
  }

  /** Starts a commit if there was none for this long, so that the next start knows when the broker last ran. */
  forceCommitAfter(millis: number): void {
    if (this.clock.now() - this.committedAt >= millis) this.journal.commits.force()
  }

  /** Commits the changes with the present time. */
  commit(engine: Pick<Engine, "commit">, changes: Changes): Effect.Effect<void, StoreFailure> {
    const offsets = this.measure()
    this.committedAt = this.clock.now()
    const at = this.committedAt + offsets.behind
    const { all: downtimes } = this.clock.downtimes
    const own = [
      ...offsets === this.committed ? [] : recordsOf(offsets),
      ...downtimes === this.committedDowntimes ? [] : [recordOfDoubts({ downtimes, behind: this.doubtedBehind })]
    ]
    if (own.length === 0) return engine.commit(changes, at)
    this.committed = this.committedDowntimes = undefined
    return Effect.map(engine.commit({ ...changes, records: [...changes.records, ...own] }, at), () => {
      this.committed = offsets
      this.committedDowntimes = downtimes
    })
  }

  /** Starts a commit if the system clock has stepped, and logs the step. */
  tick(log: Pick<EventLog, "warning">): void {
    this.reviewDowntimes()
    const offsets = this.measure()
    if (offsets === this.ticked || offsets.isAdopted) return
    this.ticked = offsets
    this.journal.commits.force()
    const millis = offsets.behind - this.reportedBehind
    this.reportedBehind = offsets.behind
    if (Math.abs(millis) < reportedFromMillis) return
    this.clock.lastStep = { at: this.clock.now(), millis }
    log.warning("the system clock was set", { seconds: Math.round(millis / 1000) }, clockStepped)
  }

  /** The clock of another machine, and one that is not set, correct nothing. */
  private reviewDowntimes(): void {
    const { clock, clock: { downtimes, downtimes: { all } } } = this
    if (downtimes.inDoubt === 0) return
    const setBack = this.doubtedBehind - (Date.now() - clock.now())
    if (setBack >= reportedFromMillis && clock.isSystemSet && !this.start.isAdopted) {
      this.doubtedBehind -= setBack
      downtimes.refund(setBack)
    }
    downtimes.tick()
    if (downtimes.all !== all) this.journal.commits.force()
  }

  /** Logs what the system clock meant for this start. `expired` counts what has passed its deadline, by kind. */
  reportStart(log: Pick<EventLog, "warning">, expired: Readonly<Record<string, number>>): void {
    const { clock, start: { downtime, stored } } = this
    const system_time = new Date(clock.toSystemTime(clock.now())).toISOString()
    if (!clock.isSystemSet) {
      log.warning("the system clock is not set, so downtime does not count", { system_time }, clockNotSet)
    } else if (downtime === undefined && !stored.isAdopted) {
      log.warning("the system clock is or was wrong, so downtime does not count", { system_time }, nothingIsLost)
    }
    if (!Object.values(expired).some((count) => count > 0)) return
    const downtime_seconds = Math.round((downtime ?? 0) / 1000)
    log.warning(
      "expired or fell due while the broker was down",
      { ...expired, downtime_seconds, system_time },
      raisedBeside
    )
  }

  /** Returns the same object until something changes. */
  private measure(): Offsets {
    const { clock, clock: { behind }, offsets } = this
    if (offsets.isAdopted) return offsets
    // `behind` hides up to a second, which the next start would count as downtime.
    const exact = Date.now() - clock.now()
    const mostBehind = exact > offsets.mostBehind + jitterMillis ? exact : offsets.mostBehind
    const isAnchored = offsets.isAnchored || (exact > mostBehind - sameMillis && clock.isSystemSet)
    if (behind === offsets.behind && mostBehind === offsets.mostBehind && isAnchored === offsets.isAnchored) {
      return offsets
    }
    return this.offsets = { ...offsets, behind, mostBehind, isAnchored }
  }
}

const recordsOf = ({ behind, isAdopted, isAnchored, mostBehind }: Offsets): ReadonlyArray<RecordRow> => [
  { kind: clockKind, key: "behind", value: Buffer.from(String(behind)) },
  {
    kind: clockKind,
    key: "offsets",
    value: Buffer.from(`${behind} ${mostBehind} ${Number(isAnchored)}${isAdopted ? " 1" : ""}`)
  }
]

const recordOfDoubts = ({ behind, downtimes }: Doubts): Changes["records"][number] => {
  const numbers = downtimes.flatMap((
    { doubtEndsAt, endedAt, inDoubt, refunded }
  ) => [endedAt, inDoubt, refunded, doubtEndsAt])
  return {
    kind: clockKind,
    key: "downtimes",
    value: numbers.length === 0 ? null : Buffer.from([behind, ...numbers].join(" "))
  }
}

const doubtsOf = ([behind = 0, ...numbers]: ReadonlyArray<number> = []): Doubts => ({
  behind,
  downtimes: Array.from({ length: numbers.length >> 2 }, (_, index) => {
    const [endedAt = 0, inDoubt = 0, refunded = 0, doubtEndsAt = 0] = numbers.slice(4 * index)
    return { endedAt, inDoubt, refunded, doubtEndsAt }
  })
})

/** Each record of the offsets stands in for the other if that is damaged. A store without both has never seen a step. */
const readRecords = Effect.fnUntraced(
  function* (engine: Engine | undefined): Effect.fn.Return<Pick<Start, "doubts" | "stored">, StoreFailure> {
    const records = new Map<string, ReadonlyArray<number>>()
    if (engine !== undefined) {
      yield* eachRecord(engine, clockKind, ({ key, value }) => {
        const numbers = Buffer.from(value).toString().split(" ").map(Number)
        if (numbers.every(Number.isFinite)) records.set(key, numbers)
      })
    }
    const [copy, most = 0, anchored, adopted] = records.get("offsets") ?? []
    const [behind = copy ?? 0] = records.get("behind") ?? []
    const isAnchored = copy === behind ? anchored === 1 : behind >= most
    const stored = { behind, mostBehind: Math.max(behind, most), isAnchored, isAdopted: adopted === 1 }
    return { stored, doubts: doubtsOf(records.get("downtimes")) }
  }
)

const downtimeOf = ({ behind, isAnchored, mostBehind }: Offsets, committedAt: number, aliveAt: number) => {
  const now = Date.now()
  if (!isCalendarSet(now)) return undefined
  if (committedAt === 0) return 0
  // A store that failed could not record a step. So the time until `aliveAt` does not count.
  const since = Math.max(committedAt - behind + mostBehind, aliveAt)
  return isAnchored && isCalendarSet(since) && now > since - sameMillis ? Math.max(0, now - since) : undefined
}

/** Starts the clock where the store left it, plus the downtime. `aliveAt` is the time of store/aliveFile.ts. */
export const restoreClock = Effect.fnUntraced(function* (
  clock: SteadyClock,
  journal: Journal,
  engine: Engine | undefined,
  aliveAt: number = 0
): Effect.fn.Return<StoredClock, StoreFailure> {
  const { doubts, stored } = yield* readRecords(engine)
  const committedAt = engine?.highest.committedAt ?? 0
  const stoppedAt = committedAt === 0 ? 0 : committedAt - stored.behind
  clock.stoppedAt = stoppedAt
  const adoptedAt = yield* AdoptedAt
  const isAdopted = adoptedAt !== undefined
  // An earlier adoption has made deadlines with a clock that may have been slower than the owner's.
  const known = isAdopted && !stored.isAdopted && committedAt !== 0 ? Math.max(0, adoptedAt - stoppedAt) : 0
  const downtime = isAdopted ? known : downtimeOf(stored, committedAt, aliveAt)
  if (committedAt !== 0) clock.start(stoppedAt + (downtime ?? 0))
  // Damage has taken the time of the last commit, or the store is new.
  else if (downtime !== undefined) clock.start(Date.now() - stored.mostBehind)
  return new StoredClock(clock, journal, { stored, doubts, stoppedAt, downtime, isAdopted })
})
