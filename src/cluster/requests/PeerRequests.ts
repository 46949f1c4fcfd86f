// Sends requests to other nodes and serves theirs. It has the node's only table of open requests. RequestKind.ts
// declares what can be asked. A part of the cluster.
// Invariants: each request ends once, at most one tick after its time limit. A pause of this node does not count,
// and neither does the time behind other data on a slow link.
// Requests of one kind reach a peer in order. They go only over links that know the secret of the cluster.
import { getOrInsert, increment } from "../../base/std/collections.ts"
import { longestTickMillis } from "../../config/crowding.ts"
import { type Bus, type BusPart, FrameKind, type Peer } from "../Bus.ts"
import {
  errorLayout,
  maxRequestBytes,
  namedFrames,
  type Piece,
  pieceBytes,
  type PieceLayout,
  readPiece,
  type RequestFrames,
  type RequestKind,
  requestKind,
  writePiece
} from "./RequestKind.ts"

/** After the first three errors, the peer has not acted on the request. After the others, it may have. */
export type RequestError = "unsupported" | "not sent" | "busy" | "failed" | "link down" | "timeout" | "cancelled"

/** The reason is a few words for people. */
export type RequestResult<Response> = { readonly response: Response } | {
  readonly error: RequestError
  readonly reason: string
}

export interface PeerRequestsOptions {
  readonly bus: Bus
  /** Runs the task in the cluster's turn. Returns false if the cluster does not run. */
  readonly post: (task: () => void) => boolean
  /** The steady time in ms. */
  readonly now: () => number
}

export interface RequestContext {
  readonly peer: string
  /** The peer waits this long at most. */
  readonly limitMillis: number
  /** Aborts when the peer waits no longer. */
  readonly signal: AbortSignal
}

/** The bytes of responses that have arrived in part, unless one response may be longer. */
const maxPartialBytes = 256 * 1024 * 1024
/** Pieces of one kind sent in one turn of the cluster, so that other frames get between them. */
const piecesPerTurn = 16

/** It measures the delay of a link, including the queues at both ends. A refusal does that too. */
const echo = requestKind<void, void>("link delay", { limitMillis: Infinity, isUrgent: true })
/** A link is behind while an echo is older than this. A new echo is sent at most this often. */
const echoMillis = 500
/** Links measure their progress twice a second, and a slow one delivers in bursts. */
const stalledMillis = 3_000

type AnyKind = Omit<RequestKind<unknown, unknown>, "request" | "response">

interface Echo {
  readonly sentAt: number
  isOpen: boolean
  /** When the peer last responded to an echo, which may be an earlier one. */
  heardAt: number
}

/** A request of this node. */
interface Open {
  readonly peer: string
  readonly kind: AnyKind
  deadline: number
  /** The time that has not counted, because the link was behind or the peer was at work. */
  delayMillis: number
  /** Reads the response and ends the request. */
  readonly complete: (bytes: Buffer) => void
  readonly fail: (result: RequestResult<never>) => void
  readonly pieces: Array<Uint8Array>
  bytes: number
}

/** A request or response that waits for room on the link. */
interface Unsent {
  readonly layout: PieceLayout
  readonly id: number
  readonly limitMillis?: number
  bytes: Uint8Array
}

/** The traffic of one kind on one link. So a long response delays no other kind. */
interface Channel {
  readonly peer: string
  readonly kind: AnyKind
  /** The peer's requests whose responses have not left yet, by their numbers. */
  readonly serving: Map<number, AbortController>
  /** The first pieces of the peer's next request. */
  partial: Array<Piece>
  unsent: Array<Unsent>
  isPosted: boolean
}

interface Server {
  readonly kind: AnyKind
  readonly start: (channel: Channel, head: Piece, bytes: Buffer) => void
}

export class PeerRequests implements BusPart {
  readonly kinds = [
    FrameKind.Request,
    FrameKind.Response,
    FrameKind.RequestCancel,
    FrameKind.RequestError,
    FrameKind.ApiRequest,
    FrameKind.ApiResponse,
    FrameKind.ApiCancel,
    FrameKind.StreamRequest,
    FrameKind.StreamResponse,
    FrameKind.StreamCancel,
    FrameKind.Poll,
    FrameKind.Votes,
    FrameKind.ConnectionsQuestion,
    FrameKind.ConnectionsResponse
  ]
  private readonly options: PeerRequestsOptions
  private readonly open = new Map<number, Open>()
  private readonly openCounts = new Map<string, number>()
  private partialBytes = 0
  private lastId = 0
  private tickedAt: number
  /** The time between the last two ticks. */
  private tickMillis = 0
  /** The last echo to each peer. */
  private readonly echoes = new Map<string, Echo>()
  /** By the name of the kind, and by the frame of its request if it has its own. */
  private readonly servers = new Map<string | FrameKind, Server>()
  /** By peer and name of the kind. */
  private readonly channels = new Map<string, Map<string, Channel>>()

  constructor(options: PeerRequestsOptions) {
    this.options = options
    this.tickedAt = options.now()
    this.serveAtOnce(echo, (_, respond) => respond())
  }

  /**
   * True while frames wait behind other data on the link to this peer, and that data moves. Such time does not count
   * for a time limit. Call it again and again while you wait, because only then the delay is measured.
   */
  isBehind(peer: string): boolean {
    const { bus, now } = this.options
    if (now() - (bus.movedAt?.(peer) ?? -Infinity) > stalledMillis) return false
    const { isOpen, sentAt } = this.currentEcho(peer)
    return isOpen && now() - sentAt > echoMillis
  }

  /** Returns the last echo to the peer. If that one has ended and the next is due, sends the next. */
  private currentEcho(peer: string): Echo {
    const { now, post } = this.options
    const last = this.echoes.get(peer)
    if (last !== undefined && (last.isOpen || now() - last.sentAt <= echoMillis)) return last
    const next = { sentAt: now(), isOpen: true, heardAt: last?.heardAt ?? -Infinity }
    this.echoes.set(peer, next)
    next.isOpen = post(() =>
      this.send(echo, peer, undefined, (result) => {
        next.isOpen = false
        if ("response" in result || result.error === "unsupported") next.heardAt = now()
      })
    )
    return next
  }

  isAnyBehind(): boolean {
    return [...this.options.bus.peers.keys()].filter((peer) => this.isBehind(peer)).length > 0
  }

  /** Call it in each tick of a wait for this peer. Returns the time by which its deadline moves. */
  delayOf(peer: string): number {
    return this.isBehind(peer) ? this.tickMillis : 0
  }

  /** May be called in any turn. The promise never rejects. */
  ask<Request, Response>(
    kind: RequestKind<Request, Response>,
    peer: string,
    request: Request,
    { limitMillis = kind.limitMillis, signal }: { readonly limitMillis?: number; readonly signal?: AbortSignal } = {}
  ): Promise<RequestResult<Response>> {
    const { post } = this.options
    return new Promise((resolve) => {
      let id = 0
      const abort = () => post(() => this.cancel(id))
      const done = (result: RequestResult<Response>) => {
        signal?.removeEventListener("abort", abort)
        resolve(result)
      }
      signal?.addEventListener("abort", abort)
      const isPosted = post(() => id = this.send({ ...kind, limitMillis }, peer, request, done))
      if (!isPosted) done({ error: "not sent", reason: "this node's cluster does not run" })
    })
  }

  /** Like `ask`, for code in the cluster's turn. It may call `done` at once. Returns the number for `cancel`. */
  send<Request, Response>(
    kind: RequestKind<Request, Response>,
    peer: string,
    request: Request,
    done: (result: RequestResult<Response>) => void
  ): number {
    const bytes = kind.request.write(request)
    const id = this.expect(kind, peer, done)
    const failure = this.transmit(kind, peer, id, bytes)
    if (failure !== undefined) this.remove(id)?.fail(failure)
    return id
  }

  /** Opens a request whose frames belong to another part. That part sends the number, and calls `responded`. */
  expect<Request, Response>(
    kind: RequestKind<Request, Response>,
    peer: string,
    done: (result: RequestResult<Response>) => void
  ): number {
    const id = this.lastId = (this.lastId + 1) >>> 0
    const complete = (bytes: Buffer) => {
      const response = kind.response.read(bytes)
      this.remove(id)
      done({ response })
    }
    const deadline = this.options.now() + kind.limitMillis
    this.open.set(id, { peer, kind, deadline, delayMillis: 0, complete, fail: done, pieces: [], bytes: 0 })
    increment(this.openCounts, kind.name)
    return id
  }

  responded(peer: string, id: number): void {
    const open = this.open.get(id)
    if (open?.peer === peer) open.complete(Buffer.alloc(0))
  }

  /** Ends a request of this node, if it is still open, and tells the peer. */
  cancel(id: number, error: RequestError = "cancelled", reason = "nobody waits for it any more"): void {
    const open = this.remove(id)
    if (open === undefined) return
    const { kind, kind: { frames: { cancel, request } }, peer } = open
    dropUnsent(this.channelOf(peer, kind), request, id)
    if (cancel !== undefined) this.sendFrame(peer, cancel, { id })
    open.fail({ error, reason })
  }

  /**
   * Serves a kind of request. Call this before the first link is up: until then, peers get "unsupported". The handler
   * begins in a turn of the cluster. If it throws or rejects, the peer gets "failed".
   */
  serve<Request, Response>(
    kind: RequestKind<Request, Response>,
    handler: (request: Request, context: RequestContext) => Response | Promise<Response>
  ): void {
    const { post } = this.options
    this.addServer(kind, (channel, { id, limitMillis }, bytes) => {
      const { peer, serving } = channel
      const request = kind.request.read(bytes)
      const refuse = (error: "busy" | "failed", reason: string) => {
        serving.delete(id)
        // The peer accepts responses in any order, so this short one may overtake the waiting ones.
        if (kind.refusal === undefined) this.sendError(peer, id, error, reason)
        else this.sendFrame(peer, kind.frames.response, { id, bytes: kind.response.write(kind.refusal(error, reason)) })
      }
      if (serving.size >= kind.maxForPeer) {
        return refuse("busy", "the node serves too many requests of this node already")
      }
      const work = new AbortController()
      const { signal } = work
      serving.set(id, work)
      const ifAwaited = (task: () => void) => post(() => signal.aborted || task())
      const run = async () => kind.response.write(await handler(request, { peer, limitMillis, signal }))
      // The work begins in the next turn. So after a pause, the node first reads a cancellation that has arrived.
      ifAwaited(() =>
        void run().then(
          (response) => ifAwaited(() => this.respond(channel, id, response)),
          (defect: unknown) => ifAwaited(() => refuse("failed", `the request failed: ${String(defect)}`))
        )
      )
    })
  }

  /** Like `serve`, but the handler runs before the next frame of the link. It calls `respond` in a turn of the cluster. */
  serveAtOnce<Request, Response>(
    kind: RequestKind<Request, Response>,
    handler: (request: Request, respond: (response: Response) => void, peer: string) => void
  ): void {
    this.addServer(kind, (channel, { id }, bytes) => {
      const respond = (response: Response) => {
        const hasLink = this.channels.get(channel.peer)?.get(kind.name) === channel
        // If too many responses wait for a full link, the peer's request times out.
        if (hasLink && channel.unsent.length < kind.maxForPeer) {
          this.respond(channel, id, kind.response.write(response))
        }
      }
      handler(kind.request.read(bytes), respond, channel.peer)
    })
  }

  linkDown({ name }: Peer): void {
    for (const channel of this.channelsTo(name)) {
      channel.unsent = []
      for (const work of channel.serving.values()) work.abort()
    }
    this.channels.delete(name)
    this.echoes.delete(name)
    for (const [id, { peer }] of this.open) {
      if (peer === name) this.remove(id)?.fail({ error: "link down", reason: "the link to it broke" })
    }
  }

  receive({ name: peer }: Peer, frame: FrameKind, body: Buffer): void {
    const frames = frame === FrameKind.Request ? namedFrames : this.servers.get(frame)?.kind.frames
    if (frames !== undefined) return this.onRequest(peer, frames, body)
    const id = body.readUInt32BE(0)
    for (const channel of this.channelsTo(peer)) {
      if (frame === channel.kind.frames.cancel?.kind) stopServing(channel, id)
    }
    const open = this.open.get(id)
    // The time for this response may be over.
    if (open?.peer !== peer) return
    const { response } = open.kind.frames
    if (frame === response.kind) this.onResponse(open, readPiece(response, body))
    else if (frame === errorLayout.kind) this.onError(readPiece(errorLayout, body))
  }

  writable({ name }: Peer): void {
    for (const channel of this.channelsTo(name)) this.sendPieces(channel)
  }

  tick(): void {
    const now = this.options.now()
    // After a pause, a response may wait in its socket, or the request may not have left yet.
    const pause = Math.max(0, now - this.tickedAt - longestTickMillis)
    this.tickMillis = now - this.tickedAt
    this.tickedAt = now
    for (const [id, open] of this.open) {
      const { limitMillis, maxDelayMillis } = open.kind
      const delay = open.delayMillis >= maxDelayMillis || limitMillis === Infinity ? 0 : this.extensionOf(open)
      open.delayMillis += delay
      open.deadline = Math.min(open.deadline + Math.max(pause, delay), now + limitMillis)
      if (now >= open.deadline) this.cancel(id, "timeout", "it did not respond in time")
    }
  }

  // The requests of this node.

  /** Returns the time by which the deadline moves in this tick. */
  private extensionOf({ deadline, delayMillis, kind, peer }: Open): number {
    const behind = this.delayOf(peer)
    if (!kind.waitsWhileAlive) return behind
    const alive = this.currentEcho(peer).heardAt + kind.limitMillis - deadline
    return Math.max(behind, Math.min(alive, kind.maxDelayMillis - delayMillis))
  }

  /** Returns undefined if the request is on its way. */
  private transmit(kind: AnyKind, peer: string, id: number, bytes?: Uint8Array): RequestResult<never> | undefined {
    const { frames: { request: layout }, limitMillis, name } = kind
    const notSent = (reason: string) => ({ error: "not sent", reason } as const)
    if (!this.options.bus.peers.has(peer)) return notSent("there is no link to it")
    if ((this.openCounts.get(name) ?? 0) > kind.maxOpen) return notSent("too many requests wait for other nodes")
    const isQueued = layout.hasPieces && !kind.isUrgent
    if (bytes === undefined || bytes.length > (isQueued ? kind.maxBytes : maxRequestBytes)) {
      return notSent("the request is too long to be passed on")
    }
    if (isQueued) this.enqueue(this.channelOf(peer, kind), { layout, id, limitMillis, bytes })
    else if (!this.sendFrame(peer, layout, { id, limitMillis, name, bytes })) return notSent("the link to it is full")
    return undefined
  }

  private onResponse(open: Open, { bytes, id, isLast }: Piece): void {
    const { maxBytes } = open.kind
    open.pieces.push(bytes)
    open.bytes += bytes.length
    this.partialBytes += bytes.length
    if (open.bytes > maxBytes || (!isLast && this.partialBytes > Math.max(maxBytes, maxPartialBytes))) {
      this.cancel(id, "failed", "its response is too long")
    } else if (isLast) open.complete(join(open.pieces))
  }

  private onError({ bytes, id, name }: Piece): void {
    this.cancel(id, name === "unsupported" || name === "busy" ? name : "failed", Buffer.from(bytes).toString())
  }

  private remove(id: number): Open | undefined {
    const open = this.open.get(id)
    if (open === undefined) return undefined
    this.open.delete(id)
    increment(this.openCounts, open.kind.name, -1)
    this.partialBytes -= open.bytes
    return open
  }

  // The requests of other nodes.

  private addServer(kind: AnyKind, start: Server["start"]): void {
    this.servers.set(kind.frames === namedFrames ? kind.name : kind.frames.request.kind, { kind, start })
  }

  private onRequest(peer: string, { request: layout }: RequestFrames, body: Buffer): void {
    const piece = readPiece(layout, body)
    const server = this.servers.get(layout.hasName ? piece.name : layout.kind)
    if (server === undefined) return this.sendError(peer, piece.id, "unsupported", "its version cannot respond")
    const channel = this.channelOf(peer, server.kind)
    // The cancellation of an unfinished request is lost if the link is full.
    if (channel.partial[0]?.id !== piece.id) channel.partial = []
    if (channel.partial.length * pieceBytes > server.kind.maxBytes) throw new RangeError("a request is too long")
    channel.partial.push(piece)
    if (piece.isLast) server.start(channel, piece, join(channel.partial.splice(0).map(({ bytes }) => bytes)))
  }

  private respond(channel: Channel, id: number, bytes: Uint8Array): void {
    const { frames: { response: layout }, isUrgent } = channel.kind
    if (isUrgent && this.sendFrame(channel.peer, layout, { id, bytes })) channel.serving.delete(id)
    else this.enqueue(channel, { layout, id, bytes })
  }

  private sendError(peer: string, id: number, error: RequestError, reason: string): void {
    this.sendFrame(peer, errorLayout, { id, name: error, bytes: Buffer.from(reason).subarray(0, pieceBytes) })
  }

  // The links.

  private channelsTo(peer: string): Iterable<Channel> {
    return this.channels.get(peer)?.values() ?? []
  }

  private channelOf(peer: string, kind: AnyKind): Channel {
    const channels = getOrInsert(this.channels, peer, () => new Map())
    const open = (): Channel => ({ peer, kind, serving: new Map(), partial: [], unsent: [], isPosted: false })
    return getOrInsert(channels, kind.name, open)
  }

  private enqueue(channel: Channel, unsent: Unsent): void {
    channel.unsent.push(unsent)
    this.sendPieces(channel)
  }

  private sendPieces(channel: Channel): void {
    const { bus, post } = this.options
    const { kind: { frames, name }, peer } = channel
    for (let left = piecesPerTurn; left > 0; left--) {
      const [next] = channel.unsent
      // `writable` sends the rest later.
      if (next === undefined || bus.isCongested(peer)) return
      const isLast = next.bytes.length <= pieceBytes
      if (!this.sendFrame(peer, next.layout, { ...next, name, isLast, bytes: next.bytes.subarray(0, pieceBytes) })) {
        return
      }
      next.bytes = next.bytes.subarray(pieceBytes)
      if (!isLast) continue
      channel.unsent.shift()
      if (next.layout === frames.response) channel.serving.delete(next.id)
    }
    channel.isPosted ||= post(() => {
      channel.isPosted = false
      this.sendPieces(channel)
    })
  }

  private sendFrame(peer: string, layout: PieceLayout, piece: Parameters<typeof writePiece>[1]): boolean {
    return this.options.bus.send(peer, layout.kind, writePiece(layout, piece))
  }
}

/** A piece is a copy already, and most requests and responses have only one. */
const join = (pieces: ReadonlyArray<Uint8Array>): Buffer =>
  pieces.length === 1 ? pieces[0] as Buffer : Buffer.concat(pieces)

const stopServing = (channel: Channel, id: number): void => {
  channel.serving.get(id)?.abort()
  channel.serving.delete(id)
  if (channel.partial[0]?.id === id) channel.partial = []
  dropUnsent(channel, channel.kind.frames.response, id)
}

const dropUnsent = (channel: Channel, layout: PieceLayout, id: number): void => {
  channel.unsent = channel.unsent.filter((unsent) => unsent.id !== id || unsent.layout !== layout)
}
