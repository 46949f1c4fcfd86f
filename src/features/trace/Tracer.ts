// The live traces of a node. While there is one, the tracer sees all packets and the events of all clients, and makes
// lines of those that a trace follows. A client that no trace follows is recognised by one comparison.
// A trace ends when its reader disconnects or its time is over. A trace takes a limited number of lines in
// each tenth of a second, however fast its clients are.
import { Buffer } from "node:buffer"
import type { RuleTexts } from "../../access/rules/RuleTexts.ts"
import type { Scheduler } from "../../base/otp/Scheduler.ts"
import type { Timed, Timer, TimerWheel } from "../../base/otp/TimerWheel.ts"
import { withoutPort } from "../../base/platform/hostPort.ts"
import { getOrInsert } from "../../base/std/collections.ts"
import { admitsPrincipal, type LimitedPrincipal } from "../../broker/http/principalLimits.ts"
import { clientKeyOf, sessionIdOfClaim, shownId, shownTenant } from "../../config/sessionIds.ts"
import type { SetObserver } from "../../manage/feature/observe.ts"
import type { EventInfo } from "../../metrics/ClientEvents.ts"
import { describeEvent } from "../../metrics/describeEvent.ts"
import { Tally } from "../../metrics/ledger/Tally.ts"
import type { FollowedClient, Observer } from "../../metrics/Observers.ts"
import { PacketType } from "../../mqtt/Packet.ts"
import { type Described, describePacket, type Fields } from "./describePacket.ts"
import type { PayloadForm } from "./PayloadForm.ts"
import type { TraceFilter } from "./TraceFilter.ts"
import { aboutTrace, type TraceLine, TraceQueue } from "./TraceQueue.ts"

/** The traces of all principals, without the reserves. */
export const maxTraces = 8
/** The reader gets its lines at this interval. */
const takeMillis = 100
/** A trace without lines sends an empty comment at this interval, so that no proxy closes the connection. */
const quietMillis = 15_000

export interface TracerParts {
  readonly setObserver: SetObserver
  readonly ruleTexts: RuleTexts
  readonly wheel: TimerWheel<Timed>
  readonly scheduler: Scheduler
}

export interface TraceWishes {
  readonly principal: LimitedPrincipal
  readonly filter: TraceFilter
  readonly payload: PayloadForm
  readonly millis: number
}

/** Client ids that a trace of a network remembers. */
const maxKnownIds = 10_000

class Trace implements Timed {
  /** The client ids that were seen from the network, because most events of a client have no address. */
  readonly knownIds = new Set<string>()
  readonly filter: TraceFilter
  readonly payload: PayloadForm
  readonly queue = new TraceQueue()
  private readonly parts: TracerParts
  private readonly endsAt: number
  private readonly onEnd: (trace: Trace) => void
  private timer: Timer<Timed> | undefined
  private saidAt = 0
  private reader: ReadableStreamDefaultController<Uint8Array> | undefined

  constructor(parts: TracerParts, { filter, millis, payload }: TraceWishes, onEnd: (trace: Trace) => void) {
    this.parts = parts
    this.filter = filter
    this.payload = payload
    this.endsAt = parts.scheduler.refresh() + millis
    this.onEnd = onEnd
    this.queue.push(aboutTrace(this.now, "begin", `following ${filter.subject} ${filter.value}`))
  }

  get stream(): ReadableStream<Uint8Array> {
    return new ReadableStream<Uint8Array>({
      start: (reader) => {
        this.reader = reader
        this.onTimer()
      },
      cancel: () => this.end()
    })
  }

  get now(): number {
    const { clock, now } = this.parts.scheduler
    return clock.toSystemTime(now)
  }

  onTimer(): void {
    const { reader } = this
    if (reader === undefined) return
    const { scheduler: { now }, wheel } = this.parts
    const isOver = now >= this.endsAt
    if (isOver) this.queue.push(aboutTrace(this.now, "end", "the time of this trace is over"))
    // While the reader is behind, the lines wait in the queue, which has a limit.
    if (isOver || (reader.desiredSize ?? 0) > 0) this.give(reader, now)
    if (!isOver) {
      this.timer = wheel.schedule(Math.min(now + takeMillis, this.endsAt), this)
      return
    }
    this.end()
    reader.close()
  }

  private give(reader: ReadableStreamDefaultController<Uint8Array>, now: number): void {
    const lines = this.queue.take(this.now)
    if (lines.length === 0 && now - this.saidAt < quietMillis) return
    this.saidAt = now
    reader.enqueue(Buffer.from(lines.length === 0 ? ":\n\n" : lines.map(eventOf).join("")))
  }

  end(): void {
    if (this.timer !== undefined) this.parts.wheel.cancel(this.timer)
    this.reader = undefined
    this.onEnd(this)
  }
}

/** One event of an event stream. JSON has no line ends, so it fits into one line. */
const eventOf = (line: TraceLine): string => `event: ${line.kind}\ndata: ${JSON.stringify(line)}\n\n`

export class Tracer implements Observer {
  private traces: ReadonlyArray<Trace> = []
  /** This number changes with the set of traces. A client stores it if no trace follows that client. */
  private serial = 0
  private readonly byPrincipal = new Tally<string>()
  private readonly parts: TracerParts

  constructor(parts: TracerParts) {
    this.parts = parts
  }

  get size(): number {
    return this.traces.length
  }

  /** Returns an event stream, or undefined if the principal has used its share of the traces. */
  start(wishes: TraceWishes): ReadableStream<Uint8Array> | undefined {
    if (!admitsPrincipal(this.byPrincipal, wishes.principal, maxTraces)) return undefined
    this.byPrincipal.add(wishes.principal.name, 1)
    const trace = new Trace(this.parts, wishes, (ended) => {
      if (this.traces.includes(ended)) this.byPrincipal.add(wishes.principal.name, -1)
      this.use(this.traces.filter((one) => one !== ended))
    })
    this.use([...this.traces, trace])
    return trace.stream
  }

  private use(traces: ReadonlyArray<Trace>): void {
    this.traces = traces
    this.serial++
    this.parts.setObserver(traces.length === 0 ? null : this)
  }

  packetReceived(client: FollowedClient, buffer: Buffer, start: number, end: number): void {
    if (client.unfollowed !== this.serial) this.look(client, buffer, start, end, false)
  }

  packetSent(client: FollowedClient, buffer: Buffer, start: number, end: number): void {
    if (client.unfollowed !== this.serial) this.look(client, buffer, start, end, true)
  }

  private look(client: FollowedClient, buffer: Buffer, start: number, end: number, isSent: boolean): void {
    const type = (buffer[start] ?? 0) >> 4
    const described = new Map<PayloadForm, Described>()
    const describe = (form: PayloadForm): Described =>
      getOrInsert(described, form, () => describePacket(buffer.subarray(start, end), client.version, form))
    const alias = () => {
      const { alias } = describe("size")
      return alias === undefined ? undefined : client.topicOfAlias(alias, isSent)
    }
    // The client id of a CONNECT is only in its bytes.
    const clientId = type === PacketType.Connect
      ? sessionIdOfClaim(String(describe("size").fields["client_id"] ?? ""))
      : client.sessionId
    let mayFollow = !client.accepting
    for (const { filter, knownIds, now, payload, queue } of this.traces) {
      if (filter.subject === "topic") {
        mayFollow = true
        if (type !== PacketType.Publish || !filter.followsPublish(client, buffer, bodyOf(buffer, start), alias)) {
          continue
        }
      } else if (!filter.followsClient(clientId, withoutPort(client.remoteAddress), !client.accepting)) continue
      mayFollow = true
      if (filter.subject === "address" && knownIds.size < maxKnownIds) knownIds.add(clientKeyOf(clientId))
      if (queue.refuses) continue
      const { alias: number, fields: own, name } = describe(payload)
      const fields = number === undefined ? own : { topic: alias() ?? "(unknown)", ...own }
      const kind = isSent ? "sent" : "received"
      queue.push({ at: now, kind, name, ...whose(clientId), peer: client.remoteAddress, text: textOf(fields), fields })
    }
    if (!mayFollow) client.unfollowed = this.serial
  }

  clientEvent(clientId: string, address: string, info: EventInfo): void {
    for (const { filter, knownIds, now, queue } of this.traces) {
      const { event, peer = "", topic } = info
      const follows = filter.subject === "topic"
        ? topic !== undefined && filter.followsTopic(topic)
        : filter.followsClient(clientId, address === "" ? withoutPort(peer) : address, event === "refused") ||
          (peer === "" && clientId !== "" && knownIds.has(clientId))
      if (!follows || queue.refuses) continue
      const text = describeEvent(info)
      const by_text = this.parts.ruleTexts.explain(info.by)
      queue.push({ at: now, kind: "event", name: event, ...whose(clientId), peer, text, by_text, fields: {} })
    }
  }
}

/** Returns the offset after the remaining length, which has at most four bytes. */
const bodyOf = (buffer: Buffer, start: number): number => {
  let at = start + 1
  while ((buffer[at] ?? 0) >= 0x80) at++
  return at + 1
}

const whose = (sessionId: string) => ({ client_id: shownId(sessionId), ...shownTenant(sessionId) })

const textOf = (fields: Fields): string =>
  Object.entries(fields).map(([name, value]) => `${name}=${typeof value === "string" ? JSON.stringify(value) : value}`)
    .join(" ")
