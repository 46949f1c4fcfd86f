// Copies the wills of this node's clients to one peer, its backup node (WillBackup.ts). It also copies the wills that
// this node has inherited from a dead one.
import { forNext } from "../../../base/std/collections.ts"
import { rendezvous } from "../../../base/std/hash.ts"
import { type BusPart, FrameKind } from "../../Bus.ts"
import { BodyWriter } from "../../frameBody.ts"
import type { PostingContext } from "../ClusterContext.ts"
import { confirmWills, type SentWill, WillsHead, writeWill } from "./willFrames.ts"

const frameBytes = 32 * 1024
/** How many sessions one tick checks for a new backup node. */
const sessionsPerTick = 2_000
/** Limit of changes that wait for a congested link. Above it, all wills are copied again later. */
const maxChanged = 100_000

/** A client waits this long for a backup node that does not respond, in ms. */
const holdMillis = 500

/** A new connection whose packets wait until the backup node has its will. */
interface HeldClient {
  readonly clientId: string
  readonly until: number
  readonly release: () => void
}

export interface WillCopiesOptions extends PostingContext {
  /** True for a recovery broker in this process. */
  readonly runsHere: (name: string) => boolean
}

/** The wills that this node keeps for dead nodes, as their backup node. */
export interface InheritedWills {
  clientIds(): Array<Iterator<string>>
  /** Returns the will of the client's latest connection. */
  copyOf(clientId: string): SentWill | undefined
}

const hostOf = (name: string): string => name.slice(name.indexOf("@") + 1)

/**
 * One frame has all changes of a turn. CONNACK does not wait for it, but the packets after CONNECT do. Otherwise a
 * client's status could reach a third node and outlive this one, while the copy of its will is lost on the way.
 * Invariant: the former backup node keeps its copies, and gets all changes, until the new one has confirmed all wills.
 */
export class WillCopies implements BusPart {
  inherited: InheritedWills | undefined
  private readonly options: WillCopiesOptions
  /** "": there is no peer. */
  private backup = ""
  /** The former backup node, while it still has the copies. "": there is none. */
  private standby = ""
  /** The sessions that the backup node has not got yet. With "all", it also has to drop its current copies. */
  private uncopied: Iterator<string> | "all" | null = null
  /** The clients of dead nodes whose wills have come or gone. */
  private uncopiedInherited: Array<Iterator<string>> = []
  private readonly changed = new Set<string>()
  private readonly body = new BodyWriter()
  /** The oldest is first. */
  private readonly held = new Set<HeldClient>()
  /** False without a backup node, and for a worker of this node. No network is between workers. */
  private needsConfirmation = false
  /** The node that owes a confirmation. "": there is none. */
  private asked = ""
  /** True from a wait in vain until the backup node responds. No client waits meanwhile. */
  private isSilent = false

  constructor(options: WillCopiesOptions) {
    this.options = options
  }

  willChanged(clientId: string): void {
    if (this.backup === "" || (this.uncopied === "all" && this.standby === "")) return
    if (this.changed.size === 0) this.options.post(() => this.flush())
    if (this.changed.add(clientId).size > maxChanged) this.beginAgain()
  }

  /** Like `willChanged`, for more clients than fit into one turn. */
  inheritanceChanged(clientIds: Iterator<string>): void {
    if (this.backup !== "") this.uncopiedInherited.push(clientIds)
  }

  /** Call this after `willChanged`. Returns false if the client need not wait. Otherwise it calls `release` later. */
  holdUntilCopied(clientId: string, release: () => void): boolean {
    if (!this.needsConfirmation || this.isSilent) return false
    this.held.add({ clientId, until: this.options.now() + holdMillis, release })
    return true
  }

  linkUp(): void {
    this.choose()
  }

  linkDown(): void {
    this.choose()
  }

  tick(): void {
    const { now, sessions } = this.options
    const [oldest] = this.held
    if (oldest !== undefined && now() >= oldest.until) {
      this.isSilent = true
      this.release(this.held)
    }
    if (this.backup === "" || this.isCongested) return
    if (this.uncopied === "all") {
      if (!this.tell(this.backup, "reset")) return
      this.uncopied = this.copyAll()
    }
    this.uncopied = forNext(this.uncopied, sessionsPerTick, (clientId) => {
      if (sessions.get(clientId)?.move.willCopy !== undefined) this.changed.add(clientId)
    })
    this.copyInherited()
    this.flush()
  }

  private get isCongested(): boolean {
    const { backup, options: { bus }, standby } = this
    return bus.isCongested(backup) || (standby !== "" && bus.isCongested(standby))
  }

  private get hasSentAll(): boolean {
    return this.uncopied === null && this.uncopiedInherited.length === 0
  }

  private tell(peer: string, head: keyof typeof WillsHead): boolean {
    return this.options.bus.send(peer, FrameKind.Wills, Uint8Array.of(WillsHead[head]))
  }

  /** Returns the sessions to copy. */
  private copyAll(): Iterator<string> {
    this.uncopiedInherited = this.inherited?.clientIds() ?? []
    for (const { clientId } of this.held) this.changed.add(clientId)
    return this.options.sessions.clientIds()[Symbol.iterator]()
  }

  private copyInherited(): void {
    const [clientIds] = this.uncopiedInherited
    if (clientIds === undefined) return
    if (forNext(clientIds, sessionsPerTick, (id) => this.changed.add(id)) === null) this.uncopiedInherited.shift()
  }

  /** Prefers another machine, because its workers are lost together. Nodes with one host in their names may be too. */
  private choose(): void {
    const { bus, machines, runsHere } = this.options
    const able = [...bus.peers.keys()].filter((name) => !runsHere(name))
    const elsewhere = able.filter((name) => !machines.workers.has(name))
    const distant = elsewhere.filter((name) => hostOf(name) !== hostOf(bus.self.name))
    const best = [distant, elsewhere, able].find((names) => names.length > 0)
    const backup = best === undefined ? "" : rendezvous(best, bus.self.name)
    if (!bus.peers.has(this.standby)) this.standby = ""
    if (backup === this.backup) return
    // A node that was still getting the wills has fewer of them than the standby.
    if (this.standby === "" && this.tell(this.backup, "standby")) this.standby = this.backup
    else this.tell(this.backup, "reset")
    this.backup = backup
    this.needsConfirmation = backup !== "" && !machines.workers.has(backup)
    this.asked = ""
    this.isSilent = false
    if (!this.needsConfirmation) this.release(this.held)
    if (backup === this.standby && this.tell(backup, "update")) {
      this.standby = ""
      this.uncopied = this.copyAll()
    } else if (backup === this.standby || this.standby === "") this.beginAgain()
    else this.uncopied = "all"
    this.tick()
  }

  /** Some changes are not sent, so all copies are void. */
  private beginAgain(): void {
    this.tell(this.standby, "reset")
    this.standby = ""
    this.uncopied = "all"
    this.uncopiedInherited = []
    this.changed.clear()
  }

  private flush(): void {
    const { body, changed, backup, inherited, options: { bus, sessions } } = this
    while (changed.size > 0 && !this.isCongested) {
      body.reset().uint8(WillsHead.update)
      for (const clientId of changed) {
        changed.delete(clientId)
        writeWill(body, clientId, sessions.get(clientId)?.move.willCopy ?? inherited?.copyOf(clientId))
        if (body.length >= frameBytes) break
      }
      const frame = body.written()
      if (!bus.send(backup, FrameKind.Wills, frame)) this.beginAgain()
      if (this.standby === "") continue
      frame[0] = WillsHead.standby
      if (!bus.send(this.standby, FrameKind.Wills, frame)) this.beginAgain()
    }
    if (this.held.size > 0 || this.isSilent || (this.standby !== "" && this.hasSentAll)) this.confirm()
  }

  /** One request is open at a time, for all clients that wait. After an error, the next tick asks again. */
  private confirm(): void {
    const { backup, hasSentAll } = this
    if (this.asked !== "" || this.changed.size > 0 || this.uncopied === "all") return
    const clients = [...this.held]
    this.asked = backup
    this.options.requests.send(confirmWills, backup, undefined, (result) => {
      if (this.asked !== backup) return
      this.asked = ""
      if ("error" in result) return
      this.isSilent = false
      if (hasSentAll && this.hasSentAll && this.tell(this.standby, "reset")) this.standby = ""
      this.release(clients)
      if (this.held.size > 0) this.flush()
    })
  }

  private release(clients: Iterable<HeldClient>): void {
    for (const client of clients) if (this.held.delete(client)) client.release()
  }
}
