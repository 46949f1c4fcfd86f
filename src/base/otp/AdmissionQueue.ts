// Admission control for work that a client waits for: password hashes, requests to back ends, calls of plugins. It is a
// bounded fair queue in front of a number of slots. It measures how long work takes, and refuses at once what could not
// begin in time. So under overload the slots stay busy with work whose result somebody still wants.
// Invariants: work keeps its slot to the end, even if its client has gone. No applicant waits while a slot is free.
// Each applicant begins, is refused or leaves, and only once.
import { getOrInsert } from "../std/collections.ts"
import { invariant } from "../std/invariant.ts"

/** The queue is full or too slow, or this address has used its share. */
export type Busy = "busy" | "address busy"

/** One attempt of a client, on its way through any number of queues. */
export class Applicant {
  /** The groups that share a queue fairly: the network first, then others such as the user name. */
  readonly parties: ReadonlyArray<string>
  /** How long it may wait in all queues together, in ms. */
  readonly maxWaitMillis: number
  /** The queues in which work for it has begun. Only queues change this field and the next two. */
  readonly servedBy: Array<AdmissionQueue> = []
  waiter: Waiter | undefined = undefined
  pastWaitMillis = 0

  constructor(parties: ReadonlyArray<string>, maxWaitMillis = Infinity) {
    this.parties = parties
    this.maxWaitMillis = maxWaitMillis
  }

  get waitedMillis(): number {
    return this.pastWaitMillis + (this.waiter === undefined ? 0 : performance.now() - this.waiter.since)
  }

  /** True if work has begun that would be lost if the attempt were given up now. */
  get isUnderWay(): boolean {
    return this.waiter === undefined ? this.servedBy.length > 0 : this.waiter.isReturning
  }
}

export interface AdmissionLimits {
  readonly slots: number
  readonly maxWaiting: number
  readonly maxWaitingPerAddress?: number | undefined
}

export interface AdmissionRequest {
  readonly applicant: Applicant
  /** The number of slots that the work takes. It is a whole number or a power of two, so sums are exact. */
  readonly weight?: number
  /** Does the work, and calls `finish` once at its end. */
  readonly begin: (finish: () => void) => void
  readonly refuse: (why: Busy) => void
}

interface Waiter {
  readonly request: AdmissionRequest
  readonly since: number
  /** It has been served here before. A refusal would waste that work, so it goes first and has no limit. */
  readonly isReturning: boolean
  /** For each party of its applicant, all waiters of that party. */
  readonly groups: Array<Set<Waiter>>
}

/** The queue plans with this part of the time that an applicant may wait, because the speed of work varies. */
const plannedPart = 0.8
/** A client that leaves sooner has not timed out, in ms. */
const shortestTimeoutMillis = 500
/** A full queue looks for a greedy party among this many of its latest waiters. So a refusal takes constant time. */
const sampleSize = 32
const sweepMillis = 100

export class AdmissionQueue {
  private limits: AdmissionLimits
  private readonly onRefused: (why: Busy) => void
  /** In the order of arrival, without the returning ones. */
  private readonly waiters: Array<Waiter> = []
  private readonly returning = new Set<Waiter>()
  /** The waiters by party, for each kind of party. In the first map, the first address has the next turn. */
  private readonly groups: Array<Map<string, Set<Waiter>>> = []
  private running = 0
  /** The moving average of duration times weight. It is 0 until the first work has ended. */
  private workMillis = 0
  /** Clients with short time-outs lower it, until the queue has run empty. */
  private clientTimeoutMillis = Infinity
  private isBeginning = false
  private sweeper: ReturnType<typeof setTimeout> | undefined

  constructor(limits: AdmissionLimits, onRefused: (why: Busy) => void = () => {}) {
    this.limits = limits
    this.onRefused = onRefused
  }

  change(limits: AdmissionLimits): void {
    this.limits = limits
    this.beginNext()
  }

  /** Calls `begin` or `refuse`, now or later. Returns a function that leaves the queue. It does not stop begun work. */
  enter(request: AdmissionRequest): () => void {
    const { applicant } = request
    if (this.hasFreeSlot) {
      this.begin(request)
      return stay
    }
    const isReturning = applicant.servedBy.includes(this)
    const why = isReturning ? undefined : this.limitFor(applicant)
    const displaced = why === undefined ? undefined : this.greedierThan(applicant, why)
    if (why !== undefined && displaced === undefined) {
      this.refuse(request, why)
      return stay
    }
    const waiter: Waiter = { request, since: performance.now(), isReturning, groups: [] }
    this.add(waiter)
    if (displaced !== undefined) this.expel(displaced, why)
    return () => this.leave(waiter)
  }

  /** Returns why `enter` would refuse this new applicant, and counts that. So a caller need not prepare the work. */
  refusalOf(applicant: Applicant): Busy | undefined {
    const why = this.hasFreeSlot ? undefined : this.limitFor(applicant)
    if (why === undefined || this.greedierThan(applicant, why) !== undefined) return undefined
    this.onRefused(why)
    return why
  }

  private get hasFreeSlot(): boolean {
    return this.running < this.limits.slots && this.waiters.length + this.returning.size === 0
  }

  private limitFor({ maxWaitMillis, parties: [address = ""], pastWaitMillis }: Applicant): Busy | undefined {
    const { maxWaiting, maxWaitingPerAddress = Infinity, slots } = this.limits
    const { length } = this.waiters
    if ((this.groups[0]?.get(address)?.size ?? 0) >= maxWaitingPerAddress) return "address busy"
    if (length >= maxWaiting) return "busy"
    // One waiter for each slot keeps the slots busy, however slow the work is.
    if (length < slots || maxWaitMillis === Infinity) return undefined
    const mayWaitMillis = Math.min(this.clientTimeoutMillis, (maxWaitMillis - pastWaitMillis) * plannedPart)
    return (length + 1) * this.workMillis / slots > mayWaitMillis ? "busy" : undefined
  }

  /** Returns the waiter whose parties have the largest lead over those of this applicant, if it took that place. */
  private greedierThan({ parties }: Applicant, why: Busy): Waiter | undefined {
    const own = parties.map((party, kind) => this.groups[kind]?.get(party))
    let largest = 0
    let found: Waiter | undefined
    for (const waiter of this.waiters.slice(-sampleSize)) {
      if (why === "address busy" && waiter.groups[0] !== own[0]) continue
      const lead = waiter.groups.reduce(
        (sum, group, kind) => group === own[kind] ? sum : sum + group.size - (own[kind]?.size ?? 0) - 1,
        0
      )
      if (lead <= 0 || lead < largest) continue
      largest = lead
      found = waiter
    }
    return found
  }

  private add(waiter: Waiter): void {
    const { applicant } = waiter.request
    invariant(
      applicant.waiter === undefined && applicant.parties.length > 0,
      "an applicant has an address, and waits once"
    )
    applicant.waiter = waiter
    if (waiter.isReturning) return void this.returning.add(waiter)
    this.waiters.push(waiter)
    applicant.parties.forEach((party, kind) => {
      waiter.groups.push(getOrInsert(this.groups[kind] ??= new Map(), party, () => new Set<Waiter>()).add(waiter))
    })
    if (applicant.maxWaitMillis < Infinity) this.sweeper ??= setTimeout(() => this.sweep(), sweepMillis)
  }

  /** Returns false if it does not wait any more. */
  private remove(waiter: Waiter): boolean {
    const { applicant } = waiter.request
    if (applicant.waiter !== waiter) return false
    applicant.pastWaitMillis = applicant.waitedMillis
    applicant.waiter = undefined
    if (waiter.isReturning) return this.returning.delete(waiter)
    this.waiters.splice(this.waiters.indexOf(waiter), 1)
    waiter.groups.forEach((group, kind) => {
      group.delete(waiter)
      if (group.size === 0) this.groups[kind]?.delete(applicant.parties[kind] ?? "")
    })
    if (this.waiters.length === 0) {
      clearTimeout(this.sweeper)
      this.sweeper = undefined
    }
    return true
  }

  private leave(waiter: Waiter): void {
    const millis = performance.now() - waiter.since
    if (!this.remove(waiter) || millis < shortestTimeoutMillis) return
    this.clientTimeoutMillis = Math.min(this.clientTimeoutMillis, millis / 2)
  }

  /** Refuses the waiters whose time is over: others have overtaken them, or the work has become slower. */
  private sweep(): void {
    this.sweeper = setTimeout(() => this.sweep(), sweepMillis)
    const now = performance.now()
    const isLate = ({ request: { applicant }, since }: Waiter): boolean =>
      applicant.pastWaitMillis + now - since >= applicant.maxWaitMillis
    for (const waiter of this.waiters.filter(isLate)) this.expel(waiter)
  }

  private expel(waiter: Waiter, why: Busy = "busy"): void {
    if (this.remove(waiter)) this.refuse(waiter.request, why)
  }

  private refuse(request: AdmissionRequest, why: Busy): void {
    this.onRefused(why)
    request.refuse(why)
  }

  private begin({ applicant, begin, weight = 1 }: AdmissionRequest): void {
    const began = performance.now()
    let isOver = false
    this.running += weight
    applicant.servedBy.push(this)
    begin(() => {
      invariant(!isOver, "work frees its slot once")
      isOver = true
      this.running -= weight
      const millis = (performance.now() - began) * weight
      this.workMillis += this.workMillis === 0 ? millis : (millis - this.workMillis) / 8
      this.beginNext()
    })
  }

  /** Work may finish within `begin`. The flag turns that recursion into this loop. */
  private beginNext(): void {
    if (this.isBeginning) return
    this.isBeginning = true
    try {
      while (this.running < this.limits.slots) {
        const next = this.takeTurn()
        if (next === undefined) return void (this.clientTimeoutMillis = Infinity)
        this.remove(next)
        this.begin(next.request)
      }
    } finally {
      this.isBeginning = false
    }
  }

  /** Addresses take turns (round robin), so one that sends much delays only its own clients. */
  private takeTurn(): Waiter | undefined {
    for (const waiter of this.returning) return waiter
    const [byAddress] = this.groups
    for (const [address, group] of byAddress ?? []) {
      byAddress?.delete(address)
      byAddress?.set(address, group)
      for (const waiter of group) return waiter
    }
    return undefined
  }
}

const stay = (): void => {}
