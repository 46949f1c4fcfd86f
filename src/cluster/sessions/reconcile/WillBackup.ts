// Keeps the wills that other nodes copy to this one (WillCopies.ts), and publishes them if their node is lost. The
// copies are in memory only, and the limits of their nodes keep their number bounded. This node inherits the wills of a
// dead node, so they also go to its own backup node.
// Invariant: a node that sees less than half of the machines publishes no wills, because it may be the one that is cut
// off. For the same reason, a node whose lease has run out publishes none of an absent node.
import { Effect } from "effect"
import { forNext } from "../../../base/std/collections.ts"
import type { WillCopy } from "../../../broker/session/move/RemoteSessions.ts"
import type { SessionServices } from "../../../broker/session/SessionServices.ts"
import { clusterTrouble } from "../../alerts.ts"
import { type BusPart, FrameKind, type Peer } from "../../Bus.ts"
import { BodyReader, BodyWriter } from "../../frameBody.ts"
import { requestKind } from "../../requests/RequestKind.ts"
import type { PostingContext } from "../ClusterContext.ts"
import type { Absences } from "./Absences.ts"
import type { InheritedWills, WillCopies } from "./WillCopies.ts"
import { confirmWills, readWill, type SentWill, type Start, WillsHead, writeOwner } from "./willFrames.ts"

export interface WillBackupOptions extends PostingContext {
  readonly absences: Pick<Absences, "absent">
  readonly copies: Pick<WillCopies, "inheritanceChanged" | "willChanged">
  readonly services: Pick<SessionServices, "log">
  /** A member that renews its lease in the shared database is only cut off, and still has its clients. */
  readonly mayHaveLease?: (name: string) => boolean
  /** The caller drops the will if the connection records say that its client has connected again. */
  readonly publish: (node: string, clientId: string, will: WillCopy) => void
}

interface KeptCopy {
  /** As Latin-1, because a text needs much less memory than a buffer. */
  readonly bytes: string
  readonly receivedAt: number
}

/** The wills of a node whose link has broken or is silent. Each start of that node has its own set. */
interface LostNode {
  readonly peer: Start
  readonly wills: Map<string, KeptCopy>
  readonly lostAt: number
  /** The last tick at which the node did not count as lost. */
  doubtedAt: number
  unchecked: Iterator<[string, KeptCopy]>
  /** True once the node has counted as dead. A link that only breaks causes no further copies. */
  isInherited: boolean
  /** True while the node is asked whether it runs, because its link still looks intact. */
  isAsked: boolean
  /** True if a new backup node has some of these wills. That node publishes first, and its records then say which. */
  readonly isStandby: boolean
}

const dueAt = ({ lostAt }: LostNode, { receivedAt }: KeptCopy, { delayMillis, isArmed }: WillCopy): number =>
  (isArmed ? receivedAt : lostAt) + delayMillis

/** The clients of a dead node have this long to connect to another one, in ms. */
const graceMillis = 10_000
/** If a node is still alive this long after its link broke, that node has chosen another backup node. In ms. */
const replacedMillis = 30_000
const willsPerTick = 500
/** A node that runs responds within this time, in ms. */
const pingMillis = 1_000

/** A slice of a LostNode. The clocks of nodes differ, so its times are ages in ms. */
interface LostWills {
  readonly name: string
  readonly epoch: number
  readonly age: number
  readonly wills: ReadonlyArray<readonly [clientId: string, bytes: string, age: number]>
}

const lostWills = requestKind<LostWills, void>("lost wills", { limitMillis: 1_000 })

export class WillBackup implements BusPart, InheritedWills {
  readonly kinds = [FrameKind.Wills]
  private readonly options: WillBackupOptions
  private readonly copies = new Map<string, Map<string, KeptCopy>>()
  /** The peers that are copying their wills to a new backup node. */
  private readonly standbyFor = new Set<string>()
  private readonly lostNodes = new Set<LostNode>()

  constructor(options: WillBackupOptions) {
    this.options = options
    options.requests.serveAtOnce(lostWills, (slice, respond) => respond(this.takeOver(slice)))
    options.requests.serveAtOnce(confirmWills, (_, respond) => respond())
  }

  /**
   * After a restart the copies stay, because the node may have lost its store. If it still has its store, it publishes
   * the wills first.
   */
  linkUp({ epoch, name }: Peer): void {
    for (const lost of this.lostNodes) {
      if (lost.peer.name !== name) continue
      if (lost.peer.epoch === epoch) this.forget(lost)
      else lost.doubtedAt = this.options.now()
    }
    // The node was only cut off. The node that has inherited its wills may not live to say so.
    const owner = Buffer.from(writeOwner(new BodyWriter(), { epoch, name }).written()).toString("latin1")
    const isVoid = ({ bytes }: KeptCopy) =>
      bytes.endsWith(owner) && readWill(Buffer.from(bytes, "latin1")).owner !== undefined
    for (const wills of this.copies.values()) for (const [id, kept] of wills) if (isVoid(kept)) wills.delete(id)
    for (const lost of this.lostNodes) for (const [id, kept] of lost.wills) if (isVoid(kept)) this.drop(lost, id)
  }

  linkDown(peer: Peer): void {
    const wills = this.copies.get(peer.name)
    if (wills === undefined) return
    this.copies.delete(peer.name)
    // The wills of a silent node may be on another node by now.
    if (this.lostOf(peer) === undefined) this.addLost(peer, wills, this.options.now())
    this.standbyFor.delete(peer.name)
  }

  private lostOf(start: Start | undefined): LostNode | undefined {
    return [...this.lostNodes].find(({ peer }) => peer.name === start?.name && peer.epoch === start.epoch)
  }

  private addLost(peer: Start, wills: LostNode["wills"], lostAt: number): LostNode {
    const doubtedAt = this.options.now()
    const flags = { isInherited: false, isAsked: false, isStandby: this.standbyFor.has(peer.name) }
    const lost = { peer, wills, lostAt, doubtedAt, unchecked: wills.entries(), ...flags }
    this.lostNodes.add(lost)
    return lost
  }

  private forget(lost: LostNode): void {
    this.lostNodes.delete(lost)
    if (lost.isInherited && lost.wills.size > 0) this.options.copies.inheritanceChanged(lost.wills.keys())
  }

  private drop({ isInherited, wills }: LostNode, clientId: string): void {
    wills.delete(clientId)
    if (isInherited) this.options.copies.willChanged(clientId)
  }

  clientIds(): Array<Iterator<string>> {
    return [...this.lostNodes].flatMap(({ isInherited, wills }) => isInherited ? [wills.keys()] : [])
  }

  copyOf(clientId: string): SentWill | undefined {
    let latest: SentWill | undefined
    for (const lost of this.lostNodes) {
      const kept = lost.isInherited ? lost.wills.get(clientId) : undefined
      if (kept === undefined) continue
      const will = readWill(Buffer.from(kept.bytes, "latin1"))
      const delayMillis = dueAt(lost, kept, will) - this.options.now()
      if (will.token >= (latest?.token ?? 0)) latest = { owner: lost.peer, ...will, isArmed: true, delayMillis }
    }
    return latest
  }

  receive({ name }: Peer, _: FrameKind, body: Buffer): void {
    const reader = new BodyReader(body)
    const head = reader.uint8()
    if (head === WillsHead.standby) this.standbyFor.add(name)
    else this.standbyFor.delete(name)
    const wills = (head === WillsHead.reset ? undefined : this.copies.get(name)) ?? new Map<string, KeptCopy>()
    this.copies.set(name, wills)
    while (!reader.atEnd) {
      const clientId = reader.text()
      const bytes = reader.take(reader.uint32())
      if (bytes.length === 0) wills.delete(clientId)
      else {
        // Invalid bytes have to close the link now.
        readWill(bytes)
        wills.set(clientId, { bytes: bytes.toString("latin1"), receivedAt: this.options.now() })
      }
    }
  }

  tick(now: number): void {
    const { copies, members } = this.options
    for (const lost of this.lostNodes) {
      const { name } = lost.peer
      const isBack = this.isBack(name)
      if (!lost.isInherited && members.status(name) === "dead") {
        lost.isInherited = true
        copies.inheritanceChanged(lost.wills.keys())
      }
      if (this.isLinked(lost.peer) && !lost.isAsked) this.forgetIfRunning(lost)
      if (this.isInDoubt(lost)) lost.doubtedAt = now
      // A node that has come back may have the will too. The margin lets that node publish the will first.
      const at = lost.isStandby ? now - graceMillis : now
      if (at - lost.doubtedAt >= graceMillis) this.publishDue(lost, isBack ? at - 2 * graceMillis : at)
      const isReplaced = !isBack && members.status(name) === "alive" && now - lost.lostAt >= replacedMillis
      if (isReplaced || (lost.wills.size === 0 && !this.isLinked(lost.peer))) this.forget(lost)
    }
  }

  /** Drops the copies if their node responds. */
  private forgetIfRunning(lost: LostNode): void {
    lost.isAsked = true
    const patient = { ...confirmWills, limitMillis: replacedMillis }
    this.options.requests.send(patient, lost.peer.name, undefined, (result) => {
      lost.isAsked = false
      if ("response" in result) this.forget(lost)
    })
  }

  /** A link can outlive its node for seconds. Such a node copies its wills to nobody else when this one ends. */
  private loseIfSilent(name: string): Effect.Effect<void> {
    const { bus, now, post, requests, slowdown } = this.options
    return Effect.callback((resume) =>
      post(() =>
        requests.send({ ...confirmWills, limitMillis: pingMillis * slowdown }, name, undefined, (result) => {
          const [peer, wills] = [bus.peers.get(name), this.copies.get(name)]
          const isSilent = "error" in result && result.error === "timeout"
          if (isSilent && peer !== undefined && wills !== undefined) this.addLost(peer, new Map(wills), now())
          // If the link has just broken, this part has not heard of it yet.
          post(() => resume(Effect.void))
        })
      )
    )
  }

  /** The copies end with this node. So before it stops or leaves, it publishes the due ones without a grace period. */
  readonly publishNow = Effect.callback<void>((resume) => {
    const { now, post } = this.options
    let rest = [...this.lostNodes]
    for (const lost of rest) lost.unchecked = lost.wills.entries()
    const goOn = () => rest.length === 0 ? resume(Effect.void) : post(slice)
    const slice = (): void => {
      rest = rest.filter((lost) => this.lostNodes.has(lost) && !this.isInDoubt(lost) && this.publishDue(lost, now()))
      goOn()
    }
    goOn()
  })

  /** Gives the remaining wills of lost nodes to the first receiver that takes them. */
  handOver(receivers: () => ReadonlyArray<string>): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      const isResponsive = (name: string) => this.lostOf(this.options.bus.peers.get(name)) === undefined
      const owners = [...this.copies].filter(([name, wills]) =>
        wills.size > 0 && isResponsive(name) && receivers().some((one) => one !== name)
      )
      yield* Effect.forEach(owners, ([name]) => this.loseIfSilent(name), { concurrency: "unbounded", discard: true })
      const usable = new Set(receivers().filter(isResponsive))
      for (const lost of this.lostNodes) {
        const { peer: { name }, wills } = lost
        while (wills.size > 0 && this.lostNodes.has(lost)) {
          const others = [...usable].filter((one) => one !== name)
          // The other workers of this node usually stop with it.
          const receiver = others.find((one) => !this.options.machines.workers.has(one)) ?? others[0]
          if (receiver === undefined) {
            this.options.services.log.warning(
              "cluster: no node takes the wills over",
              { of: name, wills: wills.size },
              clusterTrouble
            )
            break
          }
          if (!(yield* this.sendSlice(lost, receiver))) usable.delete(receiver)
        }
      }
    })
  }

  /** Returns true if the receiver has taken the slice. */
  private sendSlice(lost: LostNode, receiver: string): Effect.Effect<boolean> {
    const { lostAt, peer: { epoch, name }, wills } = lost
    const { now, post, requests } = this.options
    return Effect.callback((resume) =>
      post(() => {
        const slice: Array<LostWills["wills"][number]> = []
        forNext(wills.entries(), willsPerTick, ([id, copy]) => slice.push([id, copy.bytes, now() - copy.receivedAt]))
        requests.send(lostWills, receiver, { name, epoch, age: now() - lostAt, wills: slice }, (result) => {
          for (const [clientId] of "response" in result ? slice : []) this.drop(lost, clientId)
          resume(Effect.succeed("response" in result))
        })
      })
    )
  }

  private takeOver({ age, epoch, name, wills }: LostWills): void {
    const { self } = this.options.bus
    if (name === self.name && epoch === self.epoch) return
    const now = this.options.now()
    const lost = this.lostOf({ name, epoch }) ?? this.addLost({ name, epoch }, new Map(), now - age)
    for (const [clientId, bytes, willAge] of wills) {
      const receivedAt = now - willAge
      if (receivedAt > (lost.wills.get(clientId)?.receivedAt ?? 0)) lost.wills.set(clientId, { bytes, receivedAt })
      if (lost.isInherited) this.options.copies.willChanged(clientId)
    }
  }

  private isLinked({ epoch, name }: Start): boolean {
    return this.options.bus.peers.get(name)?.epoch === epoch
  }

  /** A node that has restarted can get back the wills of its former start. */
  private isBack(name: string): boolean {
    const { peers, self } = this.options.bus
    return name === self.name || peers.has(name)
  }

  private isInDoubt({ peer, peer: { name } }: LostNode): boolean {
    const { absences, bus, machines, mayHaveLease, members } = this.options
    const status = members.status(name)
    const mayRun = status === "alive" || status === "suspect" || mayHaveLease?.(name) === true
    if (this.isLinked(peer) || (mayRun && !this.isBack(name))) return true
    const { absent, running } = machines.count([bus.self.name, ...bus.peers.keys()], absences.absent)
    return absent > running
  }

  /** Checks one slice. Returns false after the last one. */
  private publishDue(lost: LostNode, now: number): boolean {
    for (let left = willsPerTick; left > 0; left--) {
      const { done, value } = lost.unchecked.next()
      if (done === true) {
        lost.unchecked = lost.wills.entries()
        return false
      }
      const [clientId, kept] = value
      const { owner = lost.peer, ...will } = readWill(Buffer.from(kept.bytes, "latin1"))
      const isOwn = owner.name === lost.peer.name && owner.epoch === lost.peer.epoch
      if (isOwn && now < dueAt(lost, kept, will)) continue
      this.drop(lost, clientId)
      if (isOwn) this.options.publish(owner.name, clientId, will)
      // The owner may have been dead only for the lost node. So its wills wait until it counts as lost here.
      else this.takeOver({ ...owner, age: 0, wills: [[clientId, kept.bytes, this.options.now() - kept.receivedAt]] })
    }
    return true
  }
}
