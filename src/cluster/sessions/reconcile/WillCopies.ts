// Copies the wills of this node's clients to one peer, its backup node (WillBackup.ts). One frame has all changes of
// a turn, and no client waits for it. Invariant: a new backup node gets all wills, and the former one is told to drop
// its copies.
import type { WillCopy } from "../../../session/move/RemoteSessions.ts"
import { forNext } from "../../../std/collections.ts"
import { BodyReader } from "../../BodyReader.ts"
import { BodyWriter } from "../../BodyWriter.ts"
import { type BusPart, FrameKind, reconciles } from "../../Bus.ts"
import type { ClusterContext } from "../ClusterContext.ts"
import { rendezvous } from "../rendezvous.ts"

export interface WillCopiesOptions extends ClusterContext {
  /** Runs the task in a turn of the cluster. */
  readonly post: (task: () => void) => void
}

const frameBytes = 32 * 1024
/** How many sessions one tick checks for a new backup node. */
const sessionsPerTick = 2_000
/** Limit of changes that wait for a congested link. Above it, all wills are copied again later. */
const mostChanged = 100_000

/** A larger will may not fit into a frame. Its payload has at most 64 KiB, so only huge properties exceed this. */
const mostWillBytes = 128 * 1024

const hostOf = (name: string): string => name.slice(name.indexOf("@") + 1)

export class WillCopies implements BusPart {
  private readonly options: WillCopiesOptions
  /** "": there is no peer. */
  private backup = ""
  /** The sessions that the backup node has not got yet. With "all", it also has to drop its current copies. */
  private uncopied: Iterator<string> | "all" | null = null
  private readonly changed = new Set<string>()
  private readonly body = new BodyWriter()

  constructor(options: WillCopiesOptions) {
    this.options = options
  }

  willChanged(clientId: string): void {
    if (this.backup === "" || this.uncopied === "all") return
    if (this.changed.size === 0) this.options.post(() => this.flush())
    if (this.changed.add(clientId).size > mostChanged) this.beginAgain()
  }

  linkUp(): void {
    this.choose()
  }

  linkDown(): void {
    this.choose()
  }

  tick(): void {
    const { bus, sessions } = this.options
    if (this.backup === "" || bus.isCongested(this.backup)) return
    if (this.uncopied === "all") {
      if (!bus.send(this.backup, FrameKind.Wills, Uint8Array.of(1))) return
      this.uncopied = sessions.clientIds()[Symbol.iterator]()
    }
    this.uncopied = forNext(this.uncopied, sessionsPerTick, (clientId) => {
      if (sessions.get(clientId)?.move.willCopy !== undefined) this.changed.add(clientId)
    })
    this.flush()
  }

  /** Prefers a node on another host, because the workers of one host are lost together. */
  private choose(): void {
    const { bus } = this.options
    const able = [...bus.peers.values()].filter(reconciles).map(({ name }) => name)
    const distant = able.filter((name) => hostOf(name) !== hostOf(bus.self.name))
    const backup = able.length === 0 ? "" : rendezvous(distant.length > 0 ? distant : able, bus.self.name)
    if (backup === this.backup) return
    bus.send(this.backup, FrameKind.Wills, Uint8Array.of(1))
    this.backup = backup
    this.beginAgain()
    this.tick()
  }

  private beginAgain(): void {
    this.uncopied = "all"
    this.changed.clear()
  }

  private flush(): void {
    const { body, changed, backup, options: { bus, sessions } } = this
    while (changed.size > 0 && !bus.isCongested(backup)) {
      body.reset().uint8(0)
      for (const clientId of changed) {
        changed.delete(clientId)
        writeWill(body, clientId, sessions.get(clientId)?.move.willCopy)
        if (body.length >= frameBytes) break
      }
      if (!bus.send(backup, FrameKind.Wills, body.written())) this.beginAgain()
    }
  }
}

/**
 * The first byte of a frame is 1 if all earlier copies are void. Then each entry has a client id and the bytes of its
 * will. Without bytes, the client has no will any more.
 */
const writeWill = (to: BodyWriter, clientId: string, copy: WillCopy | undefined): void => {
  const start = to.text(clientId).uint32(0).length
  if (copy === undefined || copy.packet.length > mostWillBytes) return
  to.uint64(copy.token).float64(copy.delayMillis).uint8(copy.isArmed ? 1 : 0).data(Buffer.from(copy.by)).data(
    copy.packet
  )
  to.overwriteUint32(start - 4, to.length - start)
}

export const readWill = (bytes: Buffer): WillCopy => {
  const from = new BodyReader(bytes)
  return {
    token: from.uint64(),
    delayMillis: from.float64(),
    isArmed: from.uint8() === 1,
    by: from.data().toString(),
    packet: from.data()
  }
}
