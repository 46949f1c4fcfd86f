// Reads the clocks of the other nodes, and warns of clock skew (docs/reference/clock.md). A part of the cluster. A
// reading counts only with what its round trip cannot explain. So a slow link or a paused process neither raises a
// warning nor clears one.
import { nextBeat } from "../base/otp/beats.ts"
import type { Counters } from "../metrics/Counters.ts"
import type { EventLog } from "../metrics/EventLog.ts"
import { clocksDiffer } from "./alerts.ts"
import type { Bus, BusPart, MemberChange, MembersListener, Peer } from "./Bus.ts"
import type { PeerRequests } from "./requests/PeerRequests.ts"
import { requestKind } from "./requests/RequestKind.ts"

/** The system clock and the broker's clock of a node, in ms. */
interface Clocks {
  readonly system: number
  readonly steady: number
}

export interface PeerClocksOptions {
  readonly bus: Pick<Bus, "peers">
  readonly requests: Pick<PeerRequests, "send" | "serve">
  readonly read: () => Clocks
  /** Crowded workers (config/crowding.ts) share the clocks of one machine, so they ask each other less often. */
  readonly slowdown?: number
  readonly counters: Pick<Counters, "cluster_timestamps_rejected_total">
  readonly log: Pick<EventLog, "error" | "info" | "warning">
}

const readClocks = requestKind<void, Clocks>("clocks", { isUrgent: true })

const periodMillis = 10_000
const warnAboveMillis = 5_000
const clearBelowMillis = 4_000
/** The broker's clock of another machine runs at least at this rate. */
const slowestRate = 0.999
/** Peers repeat rejected changes with each digest. So this time without one ends the error. */
const quietMillis = 60_000

export class PeerClocks implements BusPart, MembersListener {
  readonly rejectionEffect = "This node misses retained messages, users, bans and settings of other nodes. " +
    "Its own changes and its new sessions can lose against older ones."
  /** The linked peers whose system clocks differ too much. `millis` is how far such a clock is ahead, at least. */
  readonly skewed = new Map<string, { readonly millis: number; readonly since: number }>()
  private readonly options: PeerClocksOptions
  /** The last time of each member's broker, and when it arrived. */
  private readonly readings = new Map<string, { readonly epoch: number; readonly time: number; readonly at: number }>()
  private dueAt = 0
  private rejectedAt = -Infinity

  constructor(options: PeerClocksOptions) {
    this.options = options
    options.requests.serve(readClocks, options.read)
  }

  get isRejecting(): boolean {
    return this.options.read().steady - this.rejectedAt < quietMillis
  }

  /** The time of the cluster has not followed this one, because it is more than a day ahead. */
  rejected(time: number): void {
    const { counters, log, read } = this.options
    counters.cluster_timestamps_rejected_total++
    if (!this.isRejecting) {
      const fields = { seconds: Math.round((time - read().system) / 1000), effect: this.rejectionEffect }
      log.error(
        "cluster: timestamps rejected: they are more than a day ahead of this node's clock",
        fields,
        clocksDiffer
      )
    }
    this.rejectedAt = read().steady
  }

  /** Returns a time that the broker's clock of this run of a member would have reached by now. 0: unknown. */
  timeOf(name: string, epoch: number): number {
    const reading = this.readings.get(name)
    if (reading?.epoch !== epoch) return 0
    return reading.time + Math.floor((this.options.read().steady - reading.at) * slowestRate)
  }

  linkUp(peer: Peer): void {
    this.ask(peer)
  }

  linkDown({ name }: Peer): void {
    this.skewed.delete(name)
  }

  memberChanged(name: string, status: MemberChange): void {
    if (status === "left" || status === "forgotten") this.readings.delete(name)
  }

  tick(now: number): void {
    if (now < this.dueAt) return
    this.dueAt = nextBeat(now, periodMillis * (this.options.slowdown ?? 1))
    for (const peer of this.options.bus.peers.values()) this.ask(peer)
  }

  private ask({ epoch, name }: Peer): void {
    const { read, requests } = this.options
    const before = read()
    requests.send(readClocks, name, undefined, (result) => {
      // The next period asks again.
      if ("error" in result) return
      const { steady, system } = result.response
      const after = read()
      this.readings.set(name, { epoch, time: steady, at: after.steady })
      const bounds = [system - after.system, system - before.system]
      this.compare(name, Math.min(...bounds), Math.max(...bounds))
    })
  }

  /** The peer's clock is ahead by something between `least` and `most`. */
  private compare(node: string, least: number, most: number): void {
    const { log, read } = this.options
    const millis = Math.max(least, Math.min(most, 0))
    if (Math.abs(millis) > warnAboveMillis) {
      const since = this.skewed.get(node)?.since
      this.skewed.set(node, { millis, since: since ?? read().steady })
      if (since === undefined) {
        log.warning("cluster: clocks differ", { node, ahead_seconds: Math.round(millis / 1000) }, clocksDiffer)
      }
    } else if (Math.max(most, -least) < clearBelowMillis && this.skewed.delete(node)) {
      log.info("cluster: clocks agree again", { node })
    }
  }
}
