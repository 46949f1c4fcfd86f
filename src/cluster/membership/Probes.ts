// The current probes of SWIM's failure detector: those of this node, direct or through others, and those that it sends
// for other nodes. Pure. Membership sends and evaluates them.
// Invariant: each probe ends within its time limit, with or without a response, and their number is limited.

export interface Probe {
  readonly member: string
  readonly epoch: number
  readonly startedAt: number
  /** When other nodes are asked to probe too. */
  indirectAt: number
  /** When the probe counts as timed out. */
  until: number
  isIndirect: boolean
}

interface Relay {
  readonly asker: string
  readonly number: number
  readonly until: number
}

const maxRelays = 10_000

export class Probes {
  private readonly own = new Map<number, Probe>()
  private readonly byMember = new Map<string, number>()
  private readonly relays = new Map<number, Relay>()
  private last = 0

  /** Returns the number of a new probe, or undefined if this member is being probed already. */
  begin(member: string, epoch: number, now: number, timeoutMillis: number): number | undefined {
    if (this.byMember.has(member)) return undefined
    const number = this.next()
    // Probing through another node takes two more messages.
    this.own.set(number, {
      member,
      epoch,
      startedAt: now,
      indirectAt: now + timeoutMillis,
      until: now + 3 * timeoutMillis,
      isIndirect: false
    })
    this.byMember.set(member, number)
    return number
  }

  /** Returns the number for a probe that is sent for another node, or undefined if there are too many. */
  relay(asker: string, number: number, now: number, timeoutMillis: number): number | undefined {
    if (this.relays.size >= maxRelays) return undefined
    const own = this.next()
    this.relays.set(own, { asker, number, until: now + 2 * timeoutMillis })
    return own
  }

  /** Ends the probe with this number. Returns the node that asked for it, if it was sent for another node. */
  onAck(number: number): { readonly asker: string; readonly number: number } | undefined {
    this.end(number)
    const relay = this.relays.get(number)
    this.relays.delete(number)
    return relay
  }

  /** Ends the probe of a member that has sent something or is no longer a member. */
  cancel(member: string): void {
    const number = this.byMember.get(member)
    if (number !== undefined) this.end(number)
  }

  /**
   * Reports probes that must now go through others, and those without a response. `lateMillis` is the time for which
   * this node was paused.
   */
  tick(
    now: number,
    lateMillis: number,
    ask: (number: number, probe: Probe) => void,
    onTimeout: (probe: Probe) => void
  ): void {
    for (const [number, probe] of this.own) {
      probe.indirectAt += lateMillis
      probe.until += lateMillis
      if (now >= probe.until) {
        this.end(number)
        onTimeout(probe)
      } else if (now >= probe.indirectAt && !probe.isIndirect) {
        probe.isIndirect = true
        ask(number, probe)
      }
    }
    for (const [number, relay] of this.relays) if (now >= relay.until) this.relays.delete(number)
  }

  private end(number: number): void {
    const probe = this.own.get(number)
    if (probe === undefined) return
    this.own.delete(number)
    this.byMember.delete(probe.member)
  }

  private next(): number {
    return this.last = (this.last + 1) >>> 0
  }
}
