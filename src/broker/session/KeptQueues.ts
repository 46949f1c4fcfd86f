// A kept queue is the backlog of a bridge or a message rule that was removed. It stays until it is resumed or discarded.
// If another one takes the name and has another target, its sessions get a new generation in their ids, and so begin
// empty. The state is in the BridgeRegister, so all nodes agree on it. Owned by Sessions.
// Invariant: a kept queue is resumed only for its former target, or by an operator.
import { createHash } from "node:crypto"
import { generationOf } from "../../config/sessionIds.ts"
import type { BridgeRegister } from "./bridges/BridgeRegister.ts"
import type { Session } from "./Session.ts"

/** Where a bridge or a message rule sends its messages. */
export interface Target {
  /** Only a hash of it is stored, so it may have secrets. */
  readonly identity: unknown
  /** For operators, as in "sink web". */
  readonly shown: string
}

export const shortDigest = (value: unknown): string =>
  createHash("sha256").update(JSON.stringify(value)).digest("hex").slice(0, 8)

/** The longest finite Session Expiry Interval, 136 years. Only a session that is in use has an infinite one. */
const keptMillis = 0xffff_fffe * 1000
/** An empty session still knows the QoS 2 messages that its remote broker may repeat. */
const emptyMillis = 7 * 24 * 3_600_000

const backlogOf = ({ inbox, pending }: Session): number => pending + inbox.messageCount

/** A retired session takes no new messages. These are the options with which it is opened. */
export const retired = (session?: Session) => ({
  userName: "",
  subscriptions: [],
  expiryMillis: session !== undefined && backlogOf(session) === 0 ? emptyMillis : keptMillis
})

/** For a stored session that has no bridge or message rule: true if it still takes messages, or would expire with some. */
export const needsRetiring = (session: Session): boolean =>
  session.expiryMillis === Infinity ||
  (session.expiryMillis > 0 && session.expiryMillis < keptMillis && backlogOf(session) > 0)

const digestIn = (target: string): string => target.slice(0, target.indexOf(" "))

export class KeptQueues {
  private readonly register: BridgeRegister
  private readonly sessions: () => Iterable<Session>
  /** By zone: the target in the settings of this node. */
  private readonly claimed = new Map<string, string>()

  /** `sessions` returns those of all bridges and message rules. */
  constructor(register: BridgeRegister, sessions: () => Iterable<Session>) {
    this.register = register
    this.sessions = sessions
  }

  /** The generation of the sessions that take new messages. The first one is "". */
  generationIn(zone: string): string {
    return this.register.note(zone, "generation") ?? ""
  }

  /** True if this node has a bridge or message rule of that name. */
  hasOwner(zone: string): boolean {
    return this.claimed.has(zone)
  }

  /** False for a generation that is in use, or that was resumed. */
  isKept(zone: string, generation: string): boolean {
    if (this.claimed.has(zone) && generation === this.generationIn(zone)) return false
    return this.register.note(zone, `kept ${generation}`) !== undefined
  }

  /** "" if it is not known. */
  formerTarget(zone: string, generation: string): string {
    const target = this.register.note(zone, `kept ${generation}`) ?? ""
    return target.slice(target.indexOf(" ") + 1)
  }

  /** The sessions on this node that have messages, and that nothing reads. */
  get waiting(): ReadonlyArray<Session> {
    return [...this.sessions()].filter((session) => {
      const { client, clientId, expiryMillis, isFinished, pending, services: { zone } } = session
      if (pending === 0 || isFinished || client !== null || expiryMillis === Infinity) return false
      return !this.claimed.has(zone) || this.isKept(zone, generationOf(clientId))
    })
  }

  /** The settings have this bridge or message rule. Returns the generation of its sessions. */
  claim(zone: string, { identity, shown }: Target): string {
    const { claimed, register } = this
    const digest = shortDigest(identity)
    const target = `${digest} ${shown}`
    // Another node may have newer settings, so an unchanged target decides nothing.
    if (claimed.get(zone) === target) return this.generationIn(zone)
    claimed.set(zone, target)
    register.setNote(zone, "target", target)
    const former = this.generationIn(zone)
    const left = register.note(zone, `kept ${former}`)
    // All nodes compute the same generation.
    if (left !== undefined && digestIn(left) !== digest) {
      register.setNote(zone, "generation", shortDigest([former, digest]))
    }
    for (const [generation, kept] of register.notes(zone, "kept ")) {
      if (digestIn(kept) === digest) this.resume(zone, generation)
    }
    return this.generationIn(zone)
  }

  /** The settings do not have it any more. */
  release(zone: string): void {
    this.claimed.delete(zone)
  }

  /** Marks the backlogs of this node as kept. With `isSpread`, other nodes may have a backlog although this one has none. */
  keep(zone: string, isSpread = false): void {
    const left = [...this.sessions()].filter((one) => one.services.zone === zone && backlogOf(one) > 0)
    const generations = left.map(({ clientId }) => generationOf(clientId))
    for (const generation of isSpread ? [this.generationIn(zone), ...generations] : generations) {
      if (this.register.note(zone, `kept ${generation}`) !== undefined) continue
      this.register.setNote(zone, `kept ${generation}`, this.register.note(zone, "target") ?? "unknown ")
    }
  }

  /** The bridge or message rule that has the name now sends this backlog to its own target. */
  resume(zone: string, generation: string): void {
    this.register.setNote(zone, `kept ${generation}`, undefined)
  }

  /** `changed` is called when a generation begins, or when a kept queue comes or goes. Another node may cause that. */
  follow(prefix: string, changed: () => void): void {
    const read = () =>
      this.register.keysOfNotes(prefix).filter((key) => /^\S+ (?:generation|kept )/.test(key))
        .map((key) => `${key} ${this.generationIn(key.slice(0, key.indexOf(" ")))}`).join()
    let last = read()
    this.register.follow(() => {
      const before = last
      last = read()
      if (last !== before) changed()
    })
  }
}
