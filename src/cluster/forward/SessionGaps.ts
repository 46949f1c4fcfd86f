// The gaps of the sessions on this node. A member may have been out of reach while a session moved. That member, the
// origin, may still keep messages for the session's former node. This node reports the gap as soon as it reaches the
// origin. The origin then sends the missing messages (GapFiller.ts). This code runs in the cluster's turns.
// Takeover.ts reports sessions that arrive and leave.
// Invariants: a gap is kept, also on disk, until its origin has filled it or has left for ever. It moves with its
// session.
import { Buffer } from "node:buffer"
import { createHash } from "node:crypto"
import { BoundedMap } from "../../base/std/BoundedMap.ts"
import { getOrInsert, sumOf } from "../../base/std/collections.ts"
import { tryOr } from "../../base/std/errors.ts"
import type { MessageId } from "../../broker/router/RemoteRoutes.ts"
import { tenantOfSession } from "../../config/sessionIds.ts"
import { type BusPart, FrameKind, type MemberChange, type MembersListener, type Peer } from "../Bus.ts"
import { BodyWriter } from "../frameBody.ts"
import * as Layout from "../Layout.ts"
import { nowhere, type Position } from "./Entry.ts"
import type { ForwardContext } from "./Forwarder.ts"
import { positionField } from "./forwardFrames.ts"

/** On `node`, the session got the messages of the origin after position `after`, up to and including `until`. */
export const Stay = Layout.struct({ node: Layout.text, after: positionField, until: positionField })
export type Stay = Layout.Type<typeof Stay>
const Stays = Layout.list(Stay, Layout.uint16)

/** Stands for messages that a session may have missed while it moved, because neither node could reach their origin. */
interface Gap {
  /** The node with the session chooses the id. The gap gets a new one when it changes. */
  readonly id: string
  /** The node whose messages are missing. */
  readonly origin: string
  readonly clientId: string
  /** The last one is the present node. */
  readonly stays: ReadonlyArray<Stay>
}

/** Sent by the node that a session leaves. It says for each origin which messages the session has got so far. */
const SeenBefore = Layout.struct({ clientId: Layout.text, origins: Layout.map(Stays) })

/** Returns a key that is the same for all sessions with the same stays. Messages for these sessions carry it. */
export const gapKey = (stays: ReadonlyArray<Stay>): string =>
  `$gap/${createHash("sha256").update(JSON.stringify(stays)).digest("base64url").slice(0, 20)}`

export const forever: Position = { epoch: Number.MAX_SAFE_INTEGER, sequence: 0 }
const isPresent = ({ until }: Stay): boolean => until.epoch === forever.epoch

/** A gap has at most this many stays. The oldest ones are dropped. */
const maxStays = 16

/** The frame Gaps is a list of these. Their origin is its receiver. */
export const ReportedGap = Layout.struct({ id: Layout.text, clientId: Layout.text, stays: Stays })
export type ReportedGap = Layout.Type<typeof ReportedGap>

/** Records of the node that has the session. The key is the id of the gap. */
export const gapKind = "cluster_gap"
/**
 * The origin records the gaps that it has filled, so that it does not fill them again. The key consists of the
 * reporting node and the id of the gap.
 */
export const filledKind = "cluster_gap_filled"

const GapRecord = Layout.struct({ origin: Layout.text, clientId: Layout.text, stays: Stays })

/** Returns undefined if the record is damaged. */
export const gapOf = (id: string, value: Uint8Array): Gap | undefined =>
  tryOr(() => ({ id, ...GapRecord.read(Buffer.from(value)) }), undefined)

export interface SessionGapsOptions extends ForwardContext {
  /** The last position of a peer that has arrived here. */
  readonly reached: (peer: string) => Position
  /** The same for all nodes, and the last position of this one. */
  readonly lastIds: () => ReadonlyArray<MessageId>
  readonly flushRoutes: () => void
  /** All nodes that may keep messages for this one. */
  readonly others: () => Iterable<string>
  /** Fills a gap with messages that this node itself keeps. */
  readonly fill: (gap: Gap) => void
  readonly counts: { cluster_gaps_dropped_total: number }
}

/** The largest number of gaps for one origin. Above it, the oldest gap is dropped. */
const maxGaps = 100_000
/** A session's former node may still report gaps for this long after the session has arrived, in ms. */
const enteredMillis = 60_000
const maxEntered = 10_000
/** Each batch of new sessions costs the origins a pass over their outboxes. So batches are this far apart, in ms. */
const replaceMillis = 1_000
const frameBytes = 32 * 1024

interface Entered {
  readonly at: number
  /** Undefined if the arriving session is merged into a session that was already here. */
  readonly reached: ReadonlyMap<string, Position> | undefined
}

export class SessionGaps implements BusPart, MembersListener {
  readonly kinds = [FrameKind.SessionGaps, FrameKind.GapsFilled]
  private readonly options: SessionGapsOptions
  /** The gaps, by origin and client id. */
  private readonly gaps = new Map<string, Map<string, Gap>>()
  /**
   * Maps the key of a gap (`gapKey`) to its client ids. Messages for these clients carry the key. Gaps of different
   * origins may have the same key, but each message comes from one origin.
   */
  private readonly clients = new Map<string, Set<string>>()
  private readonly entered = new BoundedMap<string, Entered>(maxEntered, tenantOfSession)
  /** For sessions that are leaving: what the next node will be told when the move has ended. */
  private readonly leaving = new Map<string, ReadonlyMap<string, ReadonlyArray<Stay>>>()
  /**
   * For sessions that have left: the origins that the next node knows already. Late messages for the session still
   * follow it.
   */
  private readonly knownOrigins = new Map<string, ReadonlySet<string>>()
  /** Frames for nodes that sessions have gone to. */
  private seen: Array<{ readonly to: string; readonly bytes: Uint8Array }> = []
  /**
   * The gaps that still have to be reported to each origin with a link. If `ends` is true, a frame then says that the
   * list is complete.
   */
  private readonly telling = new Map<string, { list: Array<Gap>; at: number; ends: boolean }>()
  /** New sessions that have subscribed, with the absent members that have their former sessions. */
  private readonly replacements = new Map<string, ReadonlyArray<string>>()
  private replacesAt = 0
  private serial = 0

  constructor(options: SessionGapsOptions) {
    this.options = options
  }

  get size(): number {
    return sumOf(this.gaps.values(), ({ size }) => size)
  }

  clientsOf(keys: ReadonlyArray<string>): ReadonlySet<string> {
    const [first = ""] = keys
    if (keys.length === 1) return this.clients.get(first) ?? new Set()
    return new Set(keys.flatMap((key) => [...this.clients.get(key) ?? []]))
  }

  /** Returns false if the record is damaged. */
  restore(id: string, value: Uint8Array): boolean {
    const gap = gapOf(id, value)
    if (gap !== undefined) this.add(gap)
    return gap !== undefined
  }

  // --- sessions come and go ----------------------------------------------------------------------------------------

  /**
   * The session has arrived, and gets the messages that arrive from now on. `merges`: it is merged into a session that
   * was here before. `subscribedAt` has the positions at which that session began to get messages, if they are known.
   */
  cameIn(clientId: string, merges: boolean, subscribedAt: ReadonlyArray<MessageId> | null): void {
    const { now, others, reached } = this.options
    this.knownOrigins.delete(clientId)
    const positions = !merges
      ? new Map([...others()].map((name) => [name, reached(name)]))
      : subscribedAt === null
      ? undefined
      : new Map(subscribedAt.map(({ epoch, node, sequence }) => [node, { epoch, sequence }]))
    this.entered.set(clientId, { at: now(), reached: positions })
  }

  /**
   * The session is leaving. Messages that arrive from now on do not move with it. The session misses no message of the
   * nodes in `passed`: it has them already, or gets them on its next node.
   */
  leaves(clientId: string, passed: ReadonlySet<string>, to: string): void {
    const { bus, others, reached } = this.options
    const origins = new Map<string, ReadonlyArray<Stay>>()
    const known = this.knownOrigins.get(clientId)
    for (const name of others()) {
      if (passed.has(name) || known?.has(name) === true || name === to || name === bus.self.name) continue
      origins.set(name, [{ node: bus.self.name, after: nowhere, until: reached(name) }])
    }
    for (const [origin, gaps] of this.gaps) {
      const gap = gaps.get(clientId)
      if (gap === undefined) continue
      const until = reached(origin)
      origins.set(origin, gap.stays.map((stay) => isPresent(stay) ? { ...stay, until } : stay))
    }
    if (origins.size > 0) this.leaving.set(clientId, origins)
    else this.leaving.delete(clientId)
  }

  stayed(clientId: string): void {
    this.leaving.delete(clientId)
  }

  /** The session has ended here and is on the node `to`. */
  hasLeft(clientId: string, to: string): void {
    const origins = this.leaving.get(clientId)
    if (origins === undefined) return
    this.leaving.delete(clientId)
    if (this.knownOrigins.size >= maxEntered) this.knownOrigins.clear()
    this.knownOrigins.set(clientId, new Set([...this.knownOrigins.get(clientId) ?? [], ...origins.keys()]))
    this.seen.push({ to, bytes: SeenBefore.write({ clientId, origins }) })
    for (const gaps of this.gaps.values()) {
      const gap = gaps.get(clientId)
      if (gap !== undefined) this.forget(gap)
    }
    this.sendSeen()
  }

  /** The session has replaced those on these absent members. It lacks what the origins have kept for them. */
  replaced(clientId: string, members: ReadonlyArray<string>): void {
    this.replacements.set(clientId, members)
  }

  /** The sessions of a batch have the same stays, so they share their copies. Their windows skip what they have had. */
  private openReplacements(now: number): void {
    const { bus, flushRoutes, lastIds, others } = this.options
    if (now < this.replacesAt || [...this.gaps.keys()].some((origin) => bus.peers.has(origin))) return
    this.replacesAt = now + replaceMillis
    flushRoutes()
    const [positions, all] = [lastIds(), [bus.self.name, ...others()]]
    for (const [clientId, members] of this.replacements) {
      const stays = members.map((node) => ({ node, after: nowhere, until: nowhere }))
      const origins = new Map(all.flatMap((origin) => members.includes(origin) ? [] : [[origin, stays]]))
      this.cameIn(clientId, true, positions)
      this.open(bus.self.name, { clientId, origins })
    }
    this.replacements.clear()
  }

  private sendSeen(): void {
    this.seen = this.seen.filter(({ bytes, to }) => !this.options.bus.send(to, FrameKind.SessionGaps, bytes))
  }

  private open(from: string, { clientId, origins }: Layout.Type<typeof SeenBefore>): void {
    const { bus, fill, journal, reached } = this.options
    const entered = this.entered.get(clientId)
    for (const [origin, before] of origins) {
      const known = this.gaps.get(origin)?.get(clientId)
      // An origin without a link has sent nothing since its link broke. For an origin with a link, all messages that
      // have arrived count as seen by the session.
      const unheard = bus.peers.has(origin) ? nowhere : reached(origin)
      const after = entered === undefined ? unheard : entered.reached?.get(origin) ?? nowhere
      const here = known?.stays.filter(isPresent) ??
        [{ node: bus.self.name, after, until: forever }]
      const formerly = [...known?.stays.filter((stay) => !isPresent(stay)) ?? [], ...before]
      const id = `${bus.self.epoch}-${++this.serial}-${from}`
      const gap = { id, origin, clientId, stays: [...formerly.slice(-maxStays), ...here] }
      if (known !== undefined) this.forget(known)
      if (origin === bus.self.name) {
        fill(gap)
        continue
      }
      const gaps = this.add(gap)
      journal.putRecord(gapKind, id, GapRecord.write(gap))
      if (gaps.size > maxGaps) this.dropOldest(gaps)
      if (bus.peers.has(origin)) this.tell(origin, [gap], false)
    }
  }

  private add(gap: Gap): ReadonlyMap<string, Gap> {
    const { clientId, origin, stays } = gap
    getOrInsert(this.clients, gapKey(stays), () => new Set()).add(clientId)
    return getOrInsert(this.gaps, origin, () => new Map()).set(clientId, gap)
  }

  private dropOldest(gaps: ReadonlyMap<string, Gap>): void {
    for (const gap of gaps.values()) {
      this.options.counts.cluster_gaps_dropped_total++
      return this.forget(gap)
    }
  }

  private forget({ clientId, id, origin, stays }: Gap): void {
    const gaps = this.gaps.get(origin)
    gaps?.delete(clientId)
    if (gaps?.size === 0) this.gaps.delete(origin)
    this.options.journal.deleteRecordLazily(gapKind, id)
    const key = gapKey(stays)
    // The session may have a gap with the same key for another origin.
    for (const ofOrigin of this.gaps.values()) {
      const other = ofOrigin.get(clientId)
      if (other !== undefined && gapKey(other.stays) === key) return
    }
    const clients = this.clients.get(key)
    clients?.delete(clientId)
    if (clients?.size === 0) this.clients.delete(key)
  }

  // --- their origins -----------------------------------------------------------------------------------------------

  private tell(origin: string, list: ReadonlyArray<Gap>, ends: boolean): void {
    const telling = this.telling.get(origin)
    if (telling === undefined) this.telling.set(origin, { list: [...list], at: 0, ends })
    else {
      telling.list.push(...list)
      telling.ends ||= ends
    }
    this.tellOn(origin)
  }

  private tellOn(origin: string): void {
    const { bus } = this.options
    const telling = this.telling.get(origin)
    if (telling === undefined) return
    while (telling.at < telling.list.length) {
      if (bus.isCongested(origin)) return
      const body = new BodyWriter()
      let next = telling.at
      for (let gap = telling.list[next]; gap !== undefined && body.length < frameBytes; gap = telling.list[++next]) {
        ReportedGap.writeTo(body, gap)
      }
      if (!bus.send(origin, FrameKind.Gaps, body.written())) return
      telling.at = next
    }
    if (telling.ends && !bus.send(origin, FrameKind.AllGapsReported, new Uint8Array(0))) return
    this.telling.delete(origin)
  }

  linkUp({ name }: Peer): void {
    this.telling.delete(name)
    this.tell(name, [...this.gaps.get(name)?.values() ?? []], true)
    this.sendSeen()
  }

  linkDown({ name }: Peer): void {
    this.telling.delete(name)
  }

  receive({ name }: Peer, kind: FrameKind, bytes: Buffer): void {
    if (kind === FrameKind.SessionGaps) return this.open(name, SeenBefore.read(bytes))
    const filled = new Set(Layout.texts.read(bytes))
    for (const gap of [...this.gaps.get(name)?.values() ?? []]) if (filled.has(gap.id)) this.forget(gap)
  }

  writable({ name }: Peer): void {
    this.tellOn(name)
    this.sendSeen()
  }

  tick(now: number): void {
    if (this.seen.length > 0) this.sendSeen()
    if (this.replacements.size > 0) this.openReplacements(now)
    for (const name of [...this.telling.keys()]) this.tellOn(name)
    for (const [clientId, { at }] of this.entered) {
      if (now - at < enteredMillis) return
      this.entered.delete(clientId)
    }
  }

  memberChanged(name: string, status: MemberChange): void {
    if (status !== "left" && status !== "forgotten") return
    this.seen = this.seen.filter(({ to }) => to !== name)
    for (const gap of [...this.gaps.get(name)?.values() ?? []]) this.forget(gap)
  }
}
