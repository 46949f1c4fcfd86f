// Asks a peer whose session it has for a client id. A CONNECT that may be refused does this before its claim. Plain code in
// the cluster's turns.
// Invariants: a lookup changes nothing on either node. Each one ends once, at the latest after its time limit.
import { type Owner, parseOwner } from "../../ledger/Owner.ts"
import type { OwnPart } from "../../session/OpenRequest.ts"
import type { Sessions } from "../../session/Sessions.ts"
import { BodyReader } from "../BodyReader.ts"
import { BodyWriter } from "../BodyWriter.ts"
import { type Bus, type BusPart, FrameKind, type Peer } from "../Bus.ts"

export interface SessionLookupsOptions {
  readonly bus: Bus
  readonly now: () => number
  readonly sessions: Sessions
  readonly limitMillis: number
}

export interface Lookup {
  readonly clientId: string
  readonly owner?: Owner
  /** Names a user (session/userDigest.ts). */
  readonly mark?: string
}

export interface LookedUp extends OwnPart {
  readonly exists: boolean
  /** True if another user than that of `mark` has the session, or waits for it. */
  readonly isOfOtherUser: boolean
}

interface Open {
  readonly peer: string
  readonly deadline: number
  /** Undefined: the peer has not responded. */
  readonly done: (result: LookedUp | undefined) => void
}

export class SessionLookups implements BusPart {
  readonly kinds = [FrameKind.TakesLookups, FrameKind.Lookup, FrameKind.LookedUp]
  private readonly options: SessionLookupsOptions
  private readonly supporting = new Set<string>()
  private readonly open = new Map<number, Open>()
  private readonly body = new BodyWriter()
  private last = 0

  constructor(options: SessionLookupsOptions) {
    this.options = options
  }

  /** True for a peer of an earlier release. */
  isUnsupportedBy(peer: string): boolean {
    return this.options.bus.peers.has(peer) && !this.supporting.has(peer)
  }

  ask(peer: string, { clientId, mark = "", owner = "" }: Lookup, done: Open["done"]): void {
    const { bus, limitMillis, now } = this.options
    const number = this.last = (this.last + 1) >>> 0
    const body = this.body.reset().uint32(number).text(clientId).text(mark).data(Buffer.from(owner)).written()
    if (bus.send(peer, FrameKind.Lookup, body)) this.open.set(number, { peer, deadline: now() + limitMillis, done })
    else done(undefined)
  }

  linkUp({ name }: Peer): void {
    this.options.bus.send(name, FrameKind.TakesLookups, new Uint8Array(0))
  }

  linkDown({ name }: Peer): void {
    this.supporting.delete(name)
    for (const [number, { peer }] of this.open) if (peer === name) this.end(number, undefined)
  }

  receive({ name }: Peer, kind: FrameKind, bytes: Buffer): void {
    if (kind === FrameKind.TakesLookups) return void this.supporting.add(name)
    const reader = new BodyReader(bytes)
    const number = reader.uint32()
    if (kind === FrameKind.Lookup) return this.respond(name, number, reader)
    const flag = () => reader.uint8() === 1
    this.end(number, { exists: flag(), isOfOtherUser: flag(), connections: flag(), sessions: flag() })
  }

  tick(now: number): void {
    for (const [number, { deadline }] of this.open) {
      if (now < deadline) return
      this.end(number, undefined)
    }
  }

  private respond(peer: string, number: number, reader: BodyReader): void {
    const { bus, sessions } = this.options
    const [clientId, mark, owner] = [reader.text(), reader.text(), parseOwner(reader.data().toString())]
    const own = sessions.admission.ownPartOf(clientId, owner)
    const exists = sessions.transfers.current(clientId) !== undefined
    const body = this.body.reset().uint32(number)
    for (
      const flag of [exists, mark !== "" && !sessions.claiming.isUsers(clientId, mark), own.connections, own.sessions]
    ) {
      body.uint8(flag ? 1 : 0)
    }
    bus.send(peer, FrameKind.LookedUp, body.written())
  }

  private end(number: number, result: LookedUp | undefined): void {
    const lookup = this.open.get(number)
    this.open.delete(number)
    lookup?.done(result)
  }
}
