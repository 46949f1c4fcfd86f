// Sends requests of the management API to other nodes, and returns their answers. Also answers such requests of other
// nodes. A part of the cluster.
// Invariants: `ask` always answers, at most one tick after its time limit. Requests go only over links that know the
// secret of the cluster, because the other node trusts the role that this node sends. After a pause, a node may read a
// request together with its cancellation. It then skips the request.
import { type Bus, type BusPart, FrameKind, type Peer } from "../Bus.ts"
import {
  type ApiAnswer,
  type ApiRequest,
  pieceBytes,
  readAnswer,
  readCancel,
  readPiece,
  readRequest,
  writeAnswer,
  writeCancel,
  writePiece,
  writeRequest
} from "./requestFrames.ts"

/** Why there is no answer, in a few words for people. */
export interface Unanswered {
  readonly reason: string
}

export interface ApiRequestsOptions {
  readonly bus: Bus
  /** Runs the task in the cluster's turn. Returns false if the cluster does not run. */
  readonly post: (task: () => void) => boolean
  /** The steady time in ms. */
  readonly now: () => number
}

/** Requests of this node that wait for other nodes, and bytes of their answers that have arrived. */
const mostWaiting = 1_024
const mostWaitingBytes = 256 * 1024 * 1024
/** The longest answer. The longest page of clients has about 3 MB. */
export const mostAnswerBytes = 32 * 1024 * 1024
/** Requests of one other node that this node answers at the same time. Further ones get the status 503. */
export const mostForPeer = 64
/** Pieces sent in one turn of the cluster, so that other frames get between them. */
const piecesPerTurn = 16
/** The first protocol whose links prove that both nodes know the secret. */
const firstTrustedVersion = 2

interface Waiting {
  readonly peer: string
  readonly deadline: number
  readonly done: (answer: ApiAnswer | Unanswered) => void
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
  /** The numbers of the requests that are not answered yet. */
  readonly working: Set<number>
  answers: Array<Outgoing>
  isPosted: boolean
}

export class ApiRequests implements BusPart {
  readonly kinds = [FrameKind.ApiRequest, FrameKind.ApiAnswer, FrameKind.ApiCancel]
  /**
   * Answers a request of another node, which waits for `limitMillis` at most. It is set once this node can answer.
   */
  answer: (request: ApiRequest, limitMillis: number) => Promise<ApiAnswer> = () =>
    Promise.resolve(textAnswer(503, "the node is starting"))
  private readonly options: ApiRequestsOptions
  private readonly waiting = new Map<number, Waiting>()
  private waitingBytes = 0
  private readonly served = new Map<string, Served>()
  private lastId = 0

  constructor(options: ApiRequestsOptions) {
    this.options = options
  }

  ask(peer: string, request: ApiRequest, limitMillis: number): Promise<ApiAnswer | Unanswered> {
    return new Promise((resolve) => {
      const isPosted = this.options.post(() => this.send(peer, request, limitMillis, resolve))
      if (!isPosted) resolve({ reason: "this node's cluster does not run" })
    })
  }

  linkUp({ name }: Peer): void {
    this.served.set(name, { working: new Set(), answers: [], isPosted: false })
  }

  linkDown({ name }: Peer): void {
    this.served.delete(name)
    for (const [id, { peer }] of this.waiting) if (peer === name) this.end(id, { reason: "the link to it broke" })
  }

  receive(peer: Peer, kind: FrameKind, body: Buffer): void {
    if (peer.version < firstTrustedVersion) return
    if (kind === FrameKind.ApiAnswer) this.onPiece(peer.name, body)
    else if (kind === FrameKind.ApiRequest) this.onRequest(peer.name, body)
    else this.onCancel(peer.name, readCancel(body))
  }

  writable({ name }: Peer): void {
    this.sendPieces(name)
  }

  tick(): void {
    const now = this.options.now()
    for (const [id, { deadline, peer }] of this.waiting) {
      if (now < deadline) continue
      this.end(id, { reason: "it did not answer in time" })
      this.options.bus.send(peer, FrameKind.ApiCancel, writeCancel(id))
    }
  }

  private send(peer: string, request: ApiRequest, limitMillis: number, done: Waiting["done"]): void {
    const { bus, now } = this.options
    const link = bus.peers.get(peer)
    if (link === undefined) return done({ reason: "there is no link to it" })
    if (link.version < firstTrustedVersion) return done({ reason: "its version cannot answer" })
    if (this.waiting.size >= mostWaiting) return done({ reason: "too many requests wait for other nodes" })
    const id = this.lastId = (this.lastId + 1) >>> 0
    const frame = writeRequest(id, limitMillis, request)
    if (frame === undefined) return done({ reason: "the request is too long to be passed on" })
    if (!bus.send(peer, FrameKind.ApiRequest, frame)) return done({ reason: "the link to it is full" })
    this.waiting.set(id, { peer, deadline: now() + limitMillis, done, pieces: [], bytes: 0 })
  }

  private end(id: number, answer: ApiAnswer | Unanswered): void {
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
    if (waiting.bytes > mostAnswerBytes || this.waitingBytes > mostWaitingBytes) {
      return this.end(id, { reason: "its answer is too long" })
    }
    if (isLast) this.end(id, readAnswer(Buffer.concat(waiting.pieces)))
  }

  private onRequest(peer: string, body: Buffer): void {
    const served = this.served.get(peer)
    if (served === undefined) return
    const { id, limitMillis, request } = readRequest(body)
    if (served.working.size + served.answers.length >= mostForPeer) {
      // The other node accepts answers in any order, so a short answer may overtake the waiting ones.
      const busy = writeAnswer(textAnswer(503, "the node answers too many requests of this node already"))
      return void this.options.bus.send(peer, FrameKind.ApiAnswer, writePiece(id, true, busy))
    }
    /** After a broken link or a cancellation, nobody waits. */
    const isAwaited = () => this.served.get(peer) === served && served.working.has(id)
    const answered = (answer: ApiAnswer) =>
      this.options.post(() => {
        if (!isAwaited()) return
        served.working.delete(id)
        served.answers.push({ id, bytes: writeAnswer(answer), sent: 0 })
        this.sendPieces(peer)
      })
    served.working.add(id)
    // The answer begins in the next turn. So the node first reads a cancellation that has already arrived.
    this.options.post(() => {
      if (!isAwaited()) return
      void this.answer(request, limitMillis).then(
        answered,
        (defect: unknown) => answered(textAnswer(500, `the request failed: ${String(defect)}`))
      )
    })
  }

  private onCancel(peer: string, id: number): void {
    const served = this.served.get(peer)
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
      if (!bus.send(peer, FrameKind.ApiAnswer, piece)) return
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

const textAnswer = (status: number, message: string): ApiAnswer => ({
  status,
  headers: [["content-type", "application/json"]],
  body: Buffer.from(JSON.stringify({ _tag: "Unavailable", message }))
})
