// Asks every peer whether it has the session of a client. Unlike the directory, the answers do not depend on the
// members that each node sees. Plain code in the cluster's turns.
// Invariant: the result is "nowhere" only if every peer has said so. A session cannot slip between two answers: its
// former node says yes until this node has confirmed the move, and that confirmation follows the question.
import { BodyReader } from "../../BodyReader.ts"
import { BodyWriter } from "../../BodyWriter.ts"
import { type Bus, FrameKind } from "../../Bus.ts"

/** A peer that has not answered within this time may have the session, in ms. */
const answerMillis = 1_000

export const rollCallKinds: ReadonlyArray<FrameKind> = [FrameKind.RollCall, FrameKind.RollCallAnswer]

export interface RollCallsOptions {
  readonly bus: Bus
  readonly now: () => number
  /** Answers the question of a peer. */
  readonly isHere: (clientId: string) => boolean
}

interface RollCall {
  readonly unanswered: Set<string>
  readonly deadline: number
  readonly done: (isNowhere: boolean) => void
}

export class RollCalls {
  private readonly options: RollCallsOptions
  private readonly calls = new Map<number, RollCall>()
  private readonly body = new BodyWriter()
  private last = 0

  constructor(options: RollCallsOptions) {
    this.options = options
  }

  /** This node counts the members in `absent` as absent. If a peer has a link to one, the session may have gone there. */
  ask(clientId: string, peers: ReadonlyArray<string>, absent: ReadonlyArray<string>, done: RollCall["done"]): void {
    const { bus, now } = this.options
    if (peers.length === 0) return done(true)
    const number = this.last = (this.last + 1) >>> 0
    this.calls.set(number, { unanswered: new Set(peers), deadline: now() + answerMillis, done })
    const question = this.body.reset().uint32(number).text(clientId).texts(absent).written()
    if (!peers.every((peer) => bus.send(peer, FrameKind.RollCall, question))) this.end(number, false)
  }

  receive(peer: string, kind: FrameKind, bytes: Buffer): void {
    const reader = new BodyReader(bytes)
    const number = reader.uint32()
    if (kind === FrameKind.RollCall) return this.answer(peer, number, reader.text(), reader.texts())
    if (reader.uint8() !== 0) return this.end(number, false)
    const unanswered = this.calls.get(number)?.unanswered
    if (unanswered?.delete(peer) === true && unanswered.size === 0) this.end(number, true)
  }

  linkDown(peer: string): void {
    for (const [number, { unanswered }] of this.calls) if (unanswered.has(peer)) this.end(number, false)
  }

  tick(now: number): void {
    for (const [number, { deadline }] of this.calls) {
      if (now < deadline) return
      this.end(number, false)
    }
  }

  private answer(peer: string, number: number, clientId: string, absent: ReadonlyArray<string>): void {
    const { bus, isHere } = this.options
    const mayExist = isHere(clientId) || absent.some((name) => bus.peers.has(name))
    bus.send(peer, FrameKind.RollCallAnswer, this.body.reset().uint32(number).uint8(mayExist ? 1 : 0).written())
  }

  private end(number: number, isNowhere: boolean): void {
    const call = this.calls.get(number)
    this.calls.delete(number)
    call?.done(isNowhere)
  }
}
