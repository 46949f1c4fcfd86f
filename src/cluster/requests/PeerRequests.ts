// Sends requests to other nodes and returns their answers, which may be longer than a frame. Also answers such requests
// of other nodes. The management API and streams each have one such part of the cluster.
// Invariants: `ask` always answers, at most one tick after its time limit. Requests go only over links that know the
// secret of the cluster. After a pause, a node may read a request together with its cancellation. It then skips the
// request.
import type { Bus, BusPart, FrameKind, Peer } from "../Bus.ts"
import { pieceBytes, readCancel, readHead, readPiece, withHead, writeCancel, writePiece } from "./requestFrames.ts"

/** Why there is no answer, in a few words for people. */
export interface Unanswered {
  readonly reason: string
}

export interface PeerRequestsOptions {
  readonly bus: Bus
  /** Runs the task in the cluster's turn. Returns false if the cluster does not run. */
  readonly post: (task: () => void) => boolean
  /** The steady time in ms. */
  readonly now: () => number
}

/** One kind of requests. */
export interface RequestKind<Request, Answer> {
  readonly frames: { readonly request: FrameKind; readonly answer: FrameKind; readonly cancel: FrameKind }
  readonly limits: {
    /** Requests of this node that wait for other nodes. */
    readonly waiting: number
    /** Requests of one other node that this node answers at the same time. */
    readonly forPeer: number
    readonly answerBytes: number
  }
  /** Returns undefined if the request is too long for a frame. */
  readonly writeRequest: (request: Request) => Uint8Array | undefined
  readonly readRequest: (bytes: Buffer) => Request
  readonly writeAnswer: (answer: Answer) => Uint8Array
  readonly readAnswer: (bytes: Buffer) => Answer
  /** The answer of a node that cannot answer. */
  readonly refusal: (kind: "busy" | "failed", reason: string) => Answer
}

/** The bytes of answers that have arrived in part, unless one answer may be longer. */
const mostWaitingBytes = 256 * 1024 * 1024
/** Pieces sent in one turn of the cluster, so that other frames get between them. */
const piecesPerTurn = 16
/** The first protocol whose links prove that both nodes know the secret. */
const firstTrustedVersion = 2

interface Sent<Request> {
  readonly id: number
  readonly peer: string
  readonly request: Request
  readonly limitMillis: number
}

interface Waiting<Answer> {
  readonly peer: string
  readonly deadline: number
  readonly done: (answer: Answer | Unanswered) => void
  readonly pieces: Array<Buffer>
  bytes: number
}

interface Outgoing {
  readonly id: number
  readonly bytes: Uint8Array
  sent: number
}

/** The requests of one other node that this node is answering. */
interface Served {
  /** The requests that are not answered yet, by their numbers. */
  readonly working: Map<number, AbortController>
  answers: Array<Outgoing>
  isPosted: boolean
}

export class PeerRequests<Request, Answer> implements BusPart {
  readonly kinds: ReadonlyArray<FrameKind>
  /**
   * Answers a request of another node, which waits for `limitMillis` at most. `signal` says when it waits no longer.
   * It is set once this node can answer.
   */
  answer: (request: Request, limitMillis: number, signal: AbortSignal) => Promise<Answer> = () =>
    Promise.resolve(this.kind.refusal("busy", "the node is starting"))
  private readonly options: PeerRequestsOptions
  private readonly kind: RequestKind<Request, Answer>
  private readonly waiting = new Map<number, Waiting<Answer>>()
  private waitingBytes = 0
  private readonly served = new Map<string, Served>()
  private lastId = 0

  constructor(options: PeerRequestsOptions, kind: RequestKind<Request, Answer>) {
    this.options = options
    this.kind = kind
    this.kinds = Object.values(kind.frames)
  }

  ask(peer: string, request: Request, limitMillis: number, signal?: AbortSignal): Promise<Answer | Unanswered> {
    const { post } = this.options
    const id = this.lastId = (this.lastId + 1) >>> 0
    signal?.addEventListener("abort", () => post(() => this.cancel(id, "nobody waits for it any more")))
    return new Promise((resolve) => {
      const isPosted = post(() => this.send({ id, peer, request, limitMillis }, resolve))
      if (!isPosted) resolve({ reason: "this node's cluster does not run" })
    })
  }

  linkUp({ name }: Peer): void {
    this.served.set(name, { working: new Map(), answers: [], isPosted: false })
  }

  linkDown({ name }: Peer): void {
    for (const work of this.served.get(name)?.working.values() ?? []) work.abort()
    this.served.delete(name)
    for (const [id, { peer }] of this.waiting) if (peer === name) this.end(id, { reason: "the link to it broke" })
  }

  receive(peer: Peer, kind: FrameKind, body: Buffer): void {
    if (peer.version < firstTrustedVersion) return
    if (kind === this.kind.frames.answer) this.onPiece(peer.name, body)
    else if (kind === this.kind.frames.request) this.onRequest(peer.name, body)
    else this.onCancel(peer.name, readCancel(body))
  }

  writable({ name }: Peer): void {
    this.sendPieces(name)
  }

  tick(): void {
    const now = this.options.now()
    for (const [id, { deadline }] of this.waiting) if (now >= deadline) this.cancel(id, "it did not answer in time")
  }

  private cancel(id: number, reason: string): void {
    const peer = this.waiting.get(id)?.peer
    if (peer === undefined) return
    this.end(id, { reason })
    this.options.bus.send(peer, this.kind.frames.cancel, writeCancel(id))
  }

  private send({ id, limitMillis, peer, request }: Sent<Request>, done: Waiting<Answer>["done"]): void {
    const { frames, limits, writeRequest } = this.kind
    const { bus, now } = this.options
    const link = bus.peers.get(peer)
    if (link === undefined) return done({ reason: "there is no link to it" })
    if (link.version < firstTrustedVersion) return done({ reason: "its version cannot answer" })
    if (this.waiting.size >= limits.waiting) return done({ reason: "too many requests wait for other nodes" })
    const body = writeRequest(request)
    if (body === undefined) return done({ reason: "the request is too long to be passed on" })
    if (!bus.send(peer, frames.request, withHead(id, limitMillis, body))) {
      return done({ reason: "the link to it is full" })
    }
    this.waiting.set(id, { peer, deadline: now() + limitMillis, done, pieces: [], bytes: 0 })
  }

  private end(id: number, answer: Answer | Unanswered): void {
    const waiting = this.waiting.get(id)
    if (waiting === undefined) return
    this.waiting.delete(id)
    this.waitingBytes -= waiting.bytes
    waiting.done(answer)
  }

  private onPiece(peer: string, body: Buffer): void {
    const { bytes, id, isLast } = readPiece(body)
    const waiting = this.waiting.get(id)
    // The time for this answer was over, or it was too long.
    if (waiting === undefined || waiting.peer !== peer) return
    waiting.pieces.push(bytes)
    waiting.bytes += bytes.length
    this.waitingBytes += bytes.length
    const { limits: { answerBytes }, readAnswer } = this.kind
    if (waiting.bytes > answerBytes || this.waitingBytes > Math.max(answerBytes, mostWaitingBytes)) {
      return this.end(id, { reason: "its answer is too long" })
    }
    if (isLast) this.end(id, readAnswer(Buffer.concat(waiting.pieces)))
  }

  private onRequest(peer: string, body: Buffer): void {
    const served = this.served.get(peer)
    if (served === undefined) return
    const { frames, limits, readRequest, refusal, writeAnswer } = this.kind
    const { id, limitMillis, rest } = readHead(body)
    const request = readRequest(rest)
    if (served.working.size + served.answers.length >= limits.forPeer) {
      // The other node accepts answers in any order, so a short answer may overtake the waiting ones.
      const busy = writeAnswer(refusal("busy", "the node answers too many requests of this node already"))
      return void this.options.bus.send(peer, frames.answer, writePiece(id, true, busy))
    }
    /** After a broken link or a cancellation, nobody waits. */
    const isAwaited = () => this.served.get(peer) === served && served.working.has(id)
    const answered = (answer: Answer) =>
      this.options.post(() => {
        if (!isAwaited()) return
        served.working.delete(id)
        served.answers.push({ id, bytes: writeAnswer(answer), sent: 0 })
        this.sendPieces(peer)
      })
    const work = new AbortController()
    served.working.set(id, work)
    // The answer begins in the next turn. So the node first reads a cancellation that has already arrived.
    this.options.post(() => {
      if (!isAwaited()) return
      void this.answer(request, limitMillis, work.signal).then(
        answered,
        (defect: unknown) => answered(refusal("failed", `the request failed: ${String(defect)}`))
      )
    })
  }

  private onCancel(peer: string, id: number): void {
    const served = this.served.get(peer)
    served?.working.get(id)?.abort()
    served?.working.delete(id)
    if (served !== undefined) served.answers = served.answers.filter((answer) => answer.id !== id)
  }

  private sendPieces(peer: string): void {
    const served = this.served.get(peer)
    if (served === undefined) return
    const { bus, post } = this.options
    for (let left = piecesPerTurn; left > 0; left--) {
      const [answer] = served.answers
      // `writable` sends the rest later.
      if (answer === undefined || bus.isCongested(peer)) return
      const end = Math.min(answer.sent + pieceBytes, answer.bytes.length)
      const isLast = end === answer.bytes.length
      const piece = writePiece(answer.id, isLast, answer.bytes.subarray(answer.sent, end))
      if (!bus.send(peer, this.kind.frames.answer, piece)) return
      answer.sent = end
      if (isLast) served.answers.shift()
    }
    if (served.isPosted) return
    served.isPosted = post(() => {
      served.isPosted = false
      this.sendPieces(peer)
    })
  }
}
