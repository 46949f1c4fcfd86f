// Records the faults, broken links and errors of one run. The checker needs it to tell whether a
// promise was in force.
import type { Alert } from "../../../src/metrics/Alerts.ts"
import type { LostDisk } from "./LostDisk.ts"
import type { Stored } from "./storedDeliveries.ts"
import type { World } from "./World.ts"

/** With "down", a process has ended without a plan. With "link", one node has lost its link to another for any reason. */
export type Cause = "cut" | "freeze" | "down" | "stop" | "link"

/** A time in which a node could not talk to another one, or to any ("*"). */
interface Outage {
  readonly one: string
  readonly other: string
  readonly from: number
  until: number
  readonly cause: Cause
}

/** A time in which the recovery broker of a node ran on another machine. */
interface Recovery {
  readonly node: string
  readonly machine: string
  readonly from: number
  until: number
}

interface MoveNote {
  readonly clientId: string
  readonly node: string
  readonly at: number
}

export interface Commit {
  readonly node: string
  readonly at: number
}

export class RunHistory {
  /** Lines that a broker has logged as errors. */
  readonly errors: Array<string> = []
  /** By "group: name". */
  readonly counts = new Map<string, number>()
  /** The times at which faults began. */
  readonly faults: Array<number> = []
  /** The times at which a system clock was set. */
  readonly clockChanges: Array<{ readonly node: string; readonly at: number; readonly millis: number }> = []
  /** The times at which all faults were over and the cluster had come to rest. */
  readonly rests: Array<number> = []
  /** Machines that never return, with the time of their end. */
  readonly lost = new Map<string, number>()
  /** The times at which a member has lost its store, whether or not a copy has survived. */
  readonly emptied: Array<{ readonly node: string; readonly at: number }> = []
  /** Only those without a current replica. Empty with the database, which survives the machines. */
  readonly lostDisks: Array<LostDisk> = []
  /** The times in which the database server was down. */
  readonly databaseStops: Array<{ readonly from: number; readonly until: number }> = []
  /** Moves that have failed, or whose node has crashed. */
  readonly failedMoves: Array<MoveNote> = []
  /** Moves that have failed while the database was out of their node's reach. */
  readonly stalledMoves: Array<MoveNote> = []
  /** Sessions that have arrived on a node. */
  readonly arrivals: Array<MoveNote> = []
  /** Moves that went on without the barrier of a node, although its link seemed to be up. */
  readonly missedBarriers: Array<MoveNote> = []
  /** The clients that the alert `session_replaced` has named. */
  readonly replaced = new Set<string>()
  /** The members that the alert `member_data_lost` has named, each with the node that has raised it. */
  readonly givenUp: Array<{ readonly node: string; readonly member: string; readonly at: number }> = []
  /** The alerts that have needed attention. The end of a process ends its alerts. */
  readonly alerts: Array<{ readonly node: string; readonly alert: Alert; readonly from: number; until: number }> = []
  /** The nodes that have joined since the start of the run. */
  readonly joined = new Set<string>()
  /** Each delivery that a store has committed, with its commits, also those to replicas. */
  readonly stored = new Map<string, Stored & { readonly commits: Array<Commit> }>()
  /** The times at which a link went up or down. */
  readonly linkChanges: Array<number> = []
  private readonly world: World
  private readonly outages: Array<Outage> = []
  private readonly recoveries: Array<Recovery> = []
  private readonly brokenLinks = new Map<string, () => void>()

  constructor(world: World) {
    this.world = world
  }

  count(group: string, name: string, more = 1): void {
    const key = `${group}: ${name}`
    this.counts.set(key, (this.counts.get(key) ?? 0) + more)
  }

  /** Returns the function that ends the outage. */
  outage(one: string, other = "*", cause: Cause = "down"): () => void {
    const outage = { one, other, from: this.world.now, until: Infinity, cause }
    this.outages.push(outage)
    return () => (outage.until = Math.min(outage.until, this.world.now))
  }

  /** Returns the function to call when the recovery broker has ended. */
  recovery(node: string, machine: string): () => void {
    const recovery = { node, machine, from: this.world.now, until: Infinity }
    this.recoveries.push(recovery)
    return () => (recovery.until = this.world.now)
  }

  linkDown(node: string, peer: string): void {
    this.linkUp(node, peer)
    this.brokenLinks.set(`${node}>${peer}`, this.outage(node, peer, "link"))
  }

  linkUp(node: string, peer: string): void {
    this.linkChanges.push(this.world.now)
    this.brokenLinks.get(`${node}>${peer}`)?.()
  }

  /** True if these nodes could not talk at some moment of this time. "*" stands for any node. */
  wereApart(a: string, b: string, from: number, until: number): boolean {
    return this.between(a, b, from, until).length > 0
  }

  /**
   * True if the node itself was out of reach for one of these causes at some moment of this time. That lasts until its
   * links are back. It does not count that another node was away.
   */
  wasUnreachable(node: string, causes: ReadonlyArray<Cause>, from: number, until: number): boolean {
    const rest = this.rests.findLast((at) => at < from) ?? 0
    const own = this.outages.filter((outage) => outage.one === node || outage.other === node)
    return own.some((outage) =>
      causes.includes(outage.cause) && outage.from <= until && outage.until > rest &&
      (outage.until >= from ||
        own.some((link) => link.cause === "link" && link.from <= outage.until && link.until >= from))
    )
  }

  /** When the node lost the link that it lacks at this time. Infinity if it has the link. */
  unlinkedSince(node: string, peer: string, at: number): number {
    return this.between(node, peer, at, at).find(({ cause, one }) => cause === "link" && one === node)?.from ?? Infinity
  }

  /** True if the node was down or stopped at some moment of this time. */
  wasHalted(node: string, from: number, until: number): boolean {
    return this.between(node, "*", from, until).some(({ cause, one }) =>
      one === node && (cause === "down" || cause === "stop")
    )
  }

  wentDown(node: string, from: number, until: number): boolean {
    return this.outages.some((outage) =>
      outage.cause === "down" && outage.one === node && outage.from >= from && outage.from <= until
    )
  }

  /** True if the node had been without its link to another one for this long, at some moment of this time. */
  hadMissed(node: string, millis: number, from: number, until: number): boolean {
    return this.outages.some((outage) =>
      outage.cause === "link" && outage.one === node && outage.until >= from &&
      outage.from + millis <= Math.min(until, outage.until)
    )
  }

  /** True if a link that the node lacked at the time `at` had been down for this long by `until`. */
  missedFrom(node: string, millis: number, at: number, until: number): boolean {
    return this.between(node, "*", at, at).some((outage) =>
      outage.cause === "link" && outage.one === node && outage.from + millis <= Math.min(until, outage.until)
    )
  }

  /** Cuts and freezes hit machines. So they also hit the recovery broker of `a` while it runs on such a machine. */
  wereApartBy(cause: Cause, [a, b]: [string, string], from: number, until: number): boolean {
    const recoveries = this.recoveries.filter((one) =>
      one.node === a && a !== b && one.from <= until && one.until >= from
    )
    return [{ machine: a, from, until }, ...recoveries].some((one) =>
      this.between(one.machine, b, Math.max(from, one.from), Math.min(until, one.until))
        .some((outage) => outage.cause === cause)
    )
  }

  private between(a: string, b: string, from: number, until: number): ReadonlyArray<Outage> {
    if (a === b && a !== "*") return []
    const fits = (name: string, wanted: string) => name === wanted || name === "*" || wanted === "*"
    return this.outages.filter((outage) =>
      outage.from <= until && outage.until >= from &&
      ((fits(outage.one, a) && fits(outage.other, b)) || (fits(outage.one, b) && fits(outage.other, a)))
    )
  }
}
