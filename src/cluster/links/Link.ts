// One connection to another node: handshake, frames in both directions, credit and time-outs. The socket's handlers
// only store the bytes and wake the cluster, which calls `work`.
// Invariant: before both proofs are checked, no part gets data of the other node, and the link stores only short
// frames. After the handshake the link only accepts encrypted records, unless TLS or a Unix socket protects it.
import { nextBeat } from "../../base/otp/beats.ts"
import { isHttpCheck } from "../../base/platform/httpHead.ts"
import type { TcpSocket } from "../../base/platform/Tcp.ts"
import { errorMessage } from "../../base/std/errors.ts"
import type { SetOnce } from "../../base/std/hooks.ts"
import { BrokenInvariant } from "../../base/std/invariant.ts"
import { minimumBytesPerSecond } from "../../base/std/progress.ts"
import { largestListBytes } from "../../config/guard/filesFolder.ts"
import { FrameKind, type Parts, type Peer } from "../Bus.ts"
import { BodyReader, BodyWriter } from "../frameBody.ts"
import { FrameCutter, frameHeaderBytes } from "./FrameCutter.ts"
import {
  agreedVersion,
  type Challenge,
  challengeBody,
  detailOf,
  firstSight,
  Identity,
  identityBody,
  isProof,
  leadingVersions,
  longestHandshakeFrame,
  needsProof,
  peerOf,
  proofOf,
  readChallenge,
  readRefused,
  Refusal,
  refusalProofOf,
  refusedBody,
  type Role,
  sealingKeyOf,
  versionsText
} from "./handshake.ts"
import type { Exchange } from "./invitation.ts"
import { longestRecord, RecordOpener, SealedWriter, type Writer } from "./Seal.ts"
import { mayWait, needsCredit, SendQueue } from "./SendQueue.ts"

/** The largest record is an upload. Others may precede it in its frame. */
const longestRecordFrame = largestListBytes + 256 * 1024

/** Limit of received bytes that wait to be handled. Above it the socket is not read. */
const inboxBytes = 4 * 1024 * 1024
/** How long a closed link may send its last bytes, in ms. */
export const lastBytesMillis = 1_000
/** A busy link reports and measures its progress at this interval, in ms. */
const progressMillis = 500
const progressBytes = minimumBytesPerSecond * progressMillis / 1_000

export interface Objection {
  readonly code: Refusal
  readonly detail: string
}

/** Decides whether the data of two authenticated nodes belongs together. */
export interface LinkGuard {
  readonly standing: string
  objection(name: string, standing: string): Objection | undefined
  /** Called on both nodes when one has refused the other as foreign. */
  refused(name: string, detail: string): void
}

/** Converts the body of one kind of frame to and from the version of the protocol that a link has agreed on. */
export interface FrameTranslation {
  outgoing(body: Uint8Array): Uint8Array
  incoming(body: Buffer): Buffer
}

/** Decides whether the store of an authenticated node may serve. */
export interface LinkGate {
  /** What this node says about its own store. */
  readonly claim: string
  objection(theirs: Pick<Identity, "epoch" | "name" | "store">): Objection | undefined
  /** Called when the gate of another node has refused this one. */
  refusedBy(name: string, code: number, detail: string): void
}

export interface LinkOwner {
  readonly guard: LinkGuard | undefined
  readonly gate: SetOnce<LinkGate>
  /** Begins a link for the recovery broker with this name on the socket. Undefined if this node hosts none. */
  linkOfGuest(name: string, socket: TcpSocket): Link | undefined
  /** Returns the identity of this node for a new link, with a new nonce. */
  identify(role: Role, socket: TcpSocket): Identity
  /**
   * The configured secrets. The other node must know one of them. If there are none, both nodes must prove that they
   * can read each other's `localSecret`.
   */
  readonly secrets: ReadonlyArray<string>
  /** The secret that this node has written to its data directory, for other nodes of the same user. */
  readonly localSecret: string
  /** Reads the secret of another node on this machine. Passes undefined to `done` if this user may not read it. */
  readSecret(file: string, done: (secret: string | undefined) => void): void
  readonly maxFrameBytes: number
  readonly maxSendQueueBytes: number
  /** Called when another node has sent a valid Hello. */
  greeted(link: Link): void
  /** Serves a new node that presents a token. Its connection has the limits of a handshake, and never comes up. */
  readonly invited: SetOnce<(socket: TcpSocket) => Exchange<void>>
  /** Returns why an authenticated node may have no link with its version. */
  versionObjection(theirs: Identity, peer: Peer): Objection | undefined
  /** By the kind of the frame. Undefined if the peer speaks this node's highest version. */
  translationsFor(peer: Peer): ReadonlyMap<number, FrameTranslation> | undefined
  /** Called when the link has input to handle. */
  woken(link: Link): void
  /** Called when the link has bytes to write. */
  unflushed(link: Link): void
  /** Like `unflushed`, for bytes that may wait some milliseconds under load. */
  paced(link: Link): void
  /** Called after the other node has proved its identity. Returns the reason to reject it, or undefined. */
  authorize(link: Link, theirs: Identity): Refusal | undefined
  /** Called before the parts get `linkUp`. */
  up(link: Link, parts: Parts): void
  /** Called when a part threw an error for received bytes. Either the bytes are invalid, or this node has a defect. */
  misunderstood(link: Link, detail: string): void
  /** Called when one of the nodes has rejected the other. */
  refused(link: Link, byUs: boolean, code: number, detail: string): void
}

export class Link {
  readonly role: Role
  readonly socket: TcpSocket
  readonly openedAt: number
  phase: "greeting" | "challenged" | "reading" | "proving" | "up" | "closed" = "greeting"
  theirs: Identity | undefined = undefined
  /** Advice for the operator after a rejection. "" if the reason says everything. */
  hint = ""
  /** Set when the link is up. */
  peer: Peer | undefined = undefined
  upAt = 0
  /** Why the link was closed. */
  reason = ""
  closedAt = 0
  /** True when the socket is closed. */
  gone = false
  lastHeard: number
  /** See `Bus.movedAt`. */
  movedAt: number | undefined = undefined
  queue: SendQueue
  /** Flags for the lists of the owner. Only the owner uses them. */
  isWoken = false
  isUnflushed = false
  bytesReceived = 0

  private readonly owner: LinkOwner
  private readonly ours: Identity
  private readonly said: Buffer
  private readonly cutter = new FrameCutter(longestHandshakeFrame)
  /**
   * Set when the link is encrypted. It decrypts the records that `cutter` finds, and `opened` cuts their bytes into
   * frames.
   */
  private opener: RecordOpener | undefined = undefined
  private readonly opened = new FrameCutter(0)
  private writer: Writer
  /** The secret that both nodes have proved to know. */
  secret: string | undefined = undefined
  /** Set when the initiator has read a secret from a file. The next turn continues the handshake with it. */
  private resume: (() => void) | undefined = undefined
  /** The identities of initiator and acceptor, as bytes. */
  private transcript: readonly [hello: Buffer, response: Buffer] = [Buffer.alloc(0), Buffer.alloc(0)]
  /** The acceptor expects one of these proofs. */
  private expected: ReadonlyArray<{ readonly secret: string; readonly proof: Buffer }> = []
  private invitation: Exchange<void> | undefined = undefined
  /** The link of a recovery broker that has taken the socket over. It gets the socket's events. */
  private successor: Link | undefined = undefined
  private translations: ReadonlyMap<number, FrameTranslation> | undefined = undefined
  private inbox: Array<Buffer> = []
  private inboxed = 0
  private paused = false
  private handled = 0
  private creditedUpTo = 0
  private writtenBefore = 0
  private lastSpoke: number
  private beatAt = 0
  private measureAt = 0
  /** The bytes that the other node has received, as far as it has reported them. */
  private bytesDelivered = 0
  /** `bytesReceived` and `bytesDelivered` at the last measurement. */
  private receivedBefore = 0
  private deliveredBefore = 0

  constructor(owner: LinkOwner, role: Role, socket: TcpSocket, now: number, wanted = "") {
    this.owner = owner
    this.role = role
    this.socket = socket
    this.writer = socket
    this.openedAt = this.lastHeard = this.lastSpoke = now
    this.queue = new SendQueue(owner.maxSendQueueBytes, 0)
    this.ours = { ...owner.identify(role, socket), wanted }
    this.said = identityBody(this.ours)
    if (role === "initiator") this.say(FrameKind.Hello, this.said)
  }

  /** Returns false if the queue is full or the link is not up. */
  send(kind: number, body: Uint8Array): boolean {
    if (this.phase !== "up") return false
    if (!this.queue.push(kind, this.translations?.get(kind)?.outgoing(body) ?? body)) return false
    if (mayWait(kind)) this.owner.paced(this)
    else this.owner.unflushed(this)
    return true
  }

  // Called by the socket's handlers.

  onChunk(chunk: Buffer): void {
    if (this.successor !== undefined) return this.successor.onChunk(chunk)
    if (this.phase === "closed") return
    this.inbox.push(chunk)
    this.inboxed += chunk.length
    if (this.inboxed > inboxBytes && !this.paused) {
      this.paused = true
      this.socket.pause()
    }
    this.owner.woken(this)
  }

  onDrain(): void {
    if (this.successor !== undefined) return this.successor.onDrain()
    this.queue.drained()
    this.owner.unflushed(this)
  }

  onClose(error: string | undefined): void {
    if (this.successor !== undefined) return this.successor.onClose(error)
    this.gone = true
    if (this.reason === "") this.reason = error ?? "closed by the other node"
    this.owner.woken(this)
  }

  // Called in the cluster's turn.

  /** Handles about `most` bytes of the input. Returns true if there is more. */
  work(parts: Parts, now: number, most: number): boolean {
    let left = most
    try {
      const { resume } = this
      this.resume = undefined
      if (this.phase === "reading") resume?.()
      while (this.phase !== "closed" && left > 0) {
        const frame = this.nextFrame()
        if (frame !== undefined) {
          left -= frame.body.length + frameHeaderBytes
          this.take(parts, frame.kind, frame.body)
          continue
        }
        const chunk = this.inbox.shift()
        if (chunk === undefined) break
        const isFirst = this.role === "acceptor" && this.bytesReceived === 0
        this.lastHeard = now
        this.inboxed -= chunk.length
        this.bytesReceived += chunk.length
        if (isFirst && isHttpCheck(chunk)) this.close("an HTTP request, such as a health check", now)
        else this.cutter.push(chunk)
      }
    } catch (error) {
      this.broken(error)
    }
    if (this.paused && this.inboxed <= inboxBytes / 4) {
      this.paused = false
      this.socket.resume()
    }
    if (this.handled - this.creditedUpTo >= this.ours.window / 4) this.tellCredit()
    const more = left <= 0 && this.phase !== "closed"
    if (this.gone && !more && this.phase !== "closed") this.close(this.reason, now)
    if (this.phase === "up" && this.peer !== undefined && this.queue.takeRoom()) parts.writable(this.peer)
    return more
  }

  /** Sends a heartbeat if the link has been silent. All links do so on the same beat. */
  tick(now: number, heartbeatMillis: number): void {
    if (this.phase !== "up") return
    if (this.queue.written !== this.writtenBefore) {
      this.writtenBefore = this.queue.written
      this.lastSpoke = now
    }
    if (now >= this.measureAt) this.measureProgress(now)
    if (now < this.beatAt) return
    this.beatAt = nextBeat(now, heartbeatMillis)
    if (now - this.lastSpoke >= heartbeatMillis / 4) this.tellCredit()
  }

  /** A sender cannot see its bytes leave the kernel's buffer, so the receiver reports them. */
  private measureProgress(now: number): void {
    const hasReceived = this.bytesReceived - this.receivedBefore >= progressBytes
    if (hasReceived || this.bytesDelivered - this.deliveredBefore >= progressBytes) this.movedAt = this.lastHeard
    if (hasReceived) this.tellCredit()
    this.receivedBefore = this.bytesReceived
    this.deliveredBefore = this.bytesDelivered
    this.measureAt = nextBeat(now, progressMillis)
  }

  flush(): void {
    if (!this.gone) this.queue.flush(this.writer)
  }

  /** Closes the link. Bytes that were written before are still sent. */
  close(reason: string, now: number): void {
    if (this.phase === "closed") return
    this.phase = "closed"
    this.reason = reason
    this.closedAt = now
    this.inbox = []
    if (!this.gone) {
      this.queue.flush(this.writer)
      this.socket.end()
      // A paused socket would not notice that the other node closes the connection.
      if (this.paused) this.socket.resume()
    }
    this.queue.clear()
    this.owner.woken(this)
  }

  refuse(code: Refusal, now: number, detail = detailOf(code)): void {
    if (this.phase === "closed") return
    const { secret } = this
    const isProved = needsProof(code) && secret !== undefined
    const proof = isProved ? refusalProofOf(secret, detail, ...this.transcript) : undefined
    this.say(FrameKind.Refused, refusedBody(code, detail, proof))
    if (isProved && code === Refusal.Foreign) this.refusedAsForeign(detail)
    this.owner.refused(this, true, code, detail)
    this.close("refused", now)
  }

  private nextFrame(): FrameCutter | undefined {
    if (this.opener === undefined) return this.cutter.next() ? this.cutter : undefined
    while (!this.opened.next()) {
      if (!this.cutter.next()) return undefined
      this.opened.push(this.opener.open(this.cutter.kind, this.cutter.body))
    }
    return this.opened
  }

  private take(parts: Parts, kind: number, body: Buffer): void {
    if (this.phase === "up") {
      if (needsCredit(kind)) this.handled += frameHeaderBytes + body.length
      if (kind === FrameKind.Credit) return this.credited(body)
      if (kind === FrameKind.Refused) return this.refusedBy(body)
      // The compiler knows only the kinds of this version. The parts ignore unknown ones.
      if (this.peer === undefined || kind <= FrameKind.Credit) return
      return parts.receive(this.peer, kind as FrameKind, this.translations?.get(kind)?.incoming(body) ?? body)
    }
    if (kind === FrameKind.Refused) return this.refusedBy(body)
    if (this.role === "acceptor") {
      if (this.phase === "greeting" && kind === FrameKind.Invited && this.owner.invited.value !== undefined) {
        this.phase = "challenged"
        this.invitation = this.owner.invited.value(this.socket)
        this.invitation.next()
      }
      if (this.invitation !== undefined) {
        if (this.invitation.next({ kind, body }).done) this.close("the invitation has ended", this.lastHeard)
        return
      }
      if (this.phase === "greeting" && kind === FrameKind.Hello) return this.greeted(body)
      if (this.phase === "challenged" && kind === FrameKind.Proof) return this.proven(parts, body)
    } else {
      if (this.phase === "greeting" && kind === FrameKind.Challenge) return this.challenged(body)
      // This node may have got data over another link since its proof.
      if (this.phase === "proving" && kind === FrameKind.Welcome) {
        return this.passesGuard() ? this.open(parts) : undefined
      }
    }
    throw new RangeError(`a frame of kind ${kind} out of turn`)
  }

  private greeted(body: Buffer): void {
    const hello = Buffer.from(body)
    if (!this.hasCommonVersion(hello)) return
    const theirs = Identity.read(hello)
    this.successor = this.gone ? undefined : this.owner.linkOfGuest(theirs.wanted, this.socket)
    if (this.successor !== undefined) return this.passOn(this.successor, hello)
    this.theirs = theirs
    if (!this.passesFirstSight(theirs)) return
    this.owner.greeted(this)
    this.transcript = [hello, this.said]
    const { localSecret, secrets } = this.owner
    const known = secrets.length > 0 ? secrets : [localSecret]
    this.expected = known.map((secret) => ({ secret, proof: proofOf(secret, "initiator", hello, this.said) }))
    this.phase = "challenged"
    this.say(
      FrameKind.Challenge,
      challengeBody(this.said, known.map((one) => proofOf(one, "acceptor", hello, this.said)))
    )
  }

  /** An initiator sends nothing between its Hello and the Challenge, so no input is left here. */
  private passOn(successor: Link, hello: Buffer): void {
    const head = new BodyWriter(frameHeaderBytes).uint32(hello.length + 1).uint8(FrameKind.Hello).written()
    successor.onChunk(Buffer.concat([head, hello]))
    this.gone = true
    this.close("it is for a recovery broker", this.lastHeard)
  }

  /**
   * Returns false and rejects the other node if there is no common version. This only reads the versions, because a
   * later version may use another format for everything else.
   */
  private hasCommonVersion(identity: Buffer): boolean {
    const [ours, theirs] = [this.ours.versions, leadingVersions.read(identity)]
    if (agreedVersion(ours, theirs) !== undefined) return true
    const { name } = this.ours
    const detail = `${name} speaks ${versionsText(ours)}, the other one ${versionsText(theirs)}`
    this.refuse(Refusal.Version, this.lastHeard, detail)
    return false
  }

  /** Refuses the other node if it returns false. */
  private passesFirstSight(theirs: Identity): boolean {
    const refusal = firstSight(this.ours, theirs)
    if (refusal !== undefined) this.refuse(refusal, this.lastHeard)
    return refusal === undefined
  }

  private challenged(body: Buffer): void {
    const challenge = readChallenge(body)
    const { identity, said } = challenge
    this.theirs = identity
    if (!this.hasCommonVersion(said)) return
    if (!this.passesFirstSight(identity)) return
    this.transcript = [this.said, said]
    const { secrets } = this.owner
    if (secrets.length > 0) return this.prove(challenge, secrets)
    if (identity.secretFile === "") {
      return this.refuseSecret(`${this.ours.name} has no cluster.secret_file, ${identity.name} has one`)
    }
    this.phase = "reading"
    this.owner.readSecret(identity.secretFile, (secret) => {
      this.resume = () => {
        if (secret !== undefined) return this.prove(challenge, [secret])
        this.refuseSecret("nodes of several users or containers need cluster.secret_file, also on one machine")
      }
      this.owner.woken(this)
    })
  }

  private prove({ identity, proofs }: Challenge, secrets: ReadonlyArray<string>): void {
    const [hello, response] = this.transcript
    this.secret = secrets.find((secret) => {
      const expected = proofOf(secret, "acceptor", hello, response)
      return proofs.some((proof) => isProof(proof, expected))
    })
    if (this.secret === undefined) {
      const isLocal = this.owner.secrets.length > 0 && identity.secretFile !== ""
      return this.refuseSecret(isLocal ? `${identity.name} has no cluster.secret_file, ${this.ours.name} has one` : "")
    }
    if (!this.passesGate()) return
    const refusal = this.owner.authorize(this, identity)
    if (refusal !== undefined) return this.refuse(refusal, this.lastHeard)
    if (!this.passesGuard()) return
    this.phase = "proving"
    this.say(FrameKind.Proof, proofOf(this.secret, "initiator", hello, response))
  }

  /** It comes before `authorize`, because a successor must learn why a recovery broker has its name. */
  private passesGate(): boolean {
    const objection = this.theirs && this.owner.gate.value?.objection(this.theirs)
    if (objection !== undefined) this.refuse(objection.code, this.lastHeard, objection.detail)
    return objection === undefined
  }

  /** Refuses the other node if it returns false. */
  private passesGuard(): boolean {
    const { ours, owner, theirs } = this
    const objection = theirs &&
      (owner.versionObjection(theirs, peerOf(ours, theirs)) ?? owner.guard?.objection(theirs.name, theirs.standing))
    if (objection !== undefined) this.refuse(objection.code, this.lastHeard, objection.detail)
    return objection === undefined && this.passesGate()
  }

  private refusedAsForeign(detail: string): void {
    if (this.theirs !== undefined) this.owner.guard?.refused(this.theirs.name, detail)
  }

  private refuseSecret(hint: string): void {
    this.hint = hint
    this.refuse(Refusal.Secret, this.lastHeard)
  }

  private proven(parts: Parts, body: Buffer): void {
    const { theirs } = this
    if (theirs === undefined) return
    this.secret = this.expected.find(({ proof }) => isProof(body, proof))?.secret
    if (this.secret === undefined) return this.refuse(Refusal.Secret, this.lastHeard)
    if (!this.passesGate()) return
    const refusal = this.owner.authorize(this, theirs)
    if (refusal !== undefined) return this.refuse(refusal, this.lastHeard)
    if (!this.passesGuard()) return
    this.say(FrameKind.Welcome, Buffer.alloc(0))
    this.open(parts)
  }

  private open(parts: Parts): void {
    const { theirs } = this
    if (theirs === undefined) return
    this.expected = []
    this.phase = "up"
    this.upAt = this.lastHeard
    this.peer = peerOf(this.ours, theirs)
    this.translations = this.owner.translationsFor(this.peer)
    this.cutter.maximum = this.opened.maximum = Math.max(this.owner.maxFrameBytes, longestRecordFrame)
    // Both proofs cover what each node said about its protection. So an attacker between them cannot turn the
    // encryption off.
    if (!(this.ours.isProtected && theirs.isProtected)) this.seal()
    const { written } = this.queue
    this.queue = new SendQueue(this.owner.maxSendQueueBytes, theirs.window)
    this.queue.written = written
    this.owner.up(this, parts)
    parts.linkUp(this.peer)
  }

  private seal(): void {
    const [hello, response] = this.transcript
    const keyOf = (role: Role) => sealingKeyOf(this.secret ?? "", role, hello, response)
    this.writer = new SealedWriter(this.socket, keyOf(this.role))
    this.opener = new RecordOpener(keyOf(this.role === "initiator" ? "acceptor" : "initiator"))
    this.cutter.maximum = longestRecord
  }

  private refusedBy(body: Buffer): void {
    const { code, detail, proof } = readRefused(body)
    if (needsProof(code)) {
      const secrets = this.secret === undefined ? this.expected.map(({ secret }) => secret) : [this.secret]
      if (!secrets.some((secret) => isProof(proof, refusalProofOf(secret, detail, ...this.transcript)))) {
        throw new RangeError("a refusal without a proof")
      }
      if (code === Refusal.Foreign) this.refusedAsForeign(detail)
      else this.owner.gate.value?.refusedBy(this.theirs?.name ?? "", code, detail)
    }
    this.owner.refused(this, false, code, detail)
    this.close("refused by the other node", this.lastHeard)
  }

  /** The body has the bytes that were handled. The bytes that were received may follow. */
  private credited(body: Buffer): void {
    const reader = new BodyReader(body)
    const handled = reader.uint64()
    this.bytesDelivered = body.length > 8 ? reader.uint64() : handled
    this.queue.credit(handled)
    this.owner.unflushed(this)
  }

  private tellCredit(): void {
    this.creditedUpTo = this.handled
    const body = new BodyWriter(16).uint64(this.handled).uint64(this.bytesReceived).written()
    if (this.queue.push(FrameKind.Credit, body)) this.owner.unflushed(this)
  }

  /** Sends a frame of the handshake at once. */
  private say(kind: FrameKind, body: Uint8Array): void {
    this.queue.push(kind, body)
    this.flush()
  }

  private broken(error: unknown): void {
    // This is a defect of this node, and the other node must not get the blame.
    if (error instanceof BrokenInvariant) throw error
    const detail = errorMessage(error)
    if (this.phase === "up") {
      this.owner.misunderstood(this, detail)
      return this.close(`invalid bytes: ${detail}`, this.lastHeard)
    }
    this.refuse(Refusal.Malformed, this.lastHeard, detail)
  }
}
