// One connection to a Kafka node: frames, the order of responses, versions, deadlines and throttling.
// Invariant: each request is settled once. The first error closes the connection, and fails all its requests.
import type { Socket } from "node:net"
import { connectionReason } from "../../../base/platform/outbound/dialFailure.ts"
import { errorMessage } from "../../../base/std/errors.ts"
import { deadlineAfter, UploadTimes } from "../../../base/std/progress.ts"
import { failureOf, type KafkaFailed, kafkaFailed, VersionMissing } from "./KafkaFailed.ts"
import { apiVersions, type KafkaRequest, shouldClientThrottle } from "./wire.ts"

/** Kafka's own limit for a request, and so for the batch that a fetch must be able to return. */
export const largestFetchBytes = 100 * 1024 * 1024
const largestControlBytes = 16 * 1024 * 1024
/** Azure's load balancers forget a connection after four minutes. */
const idleMillis = 120_000
const longestThrottleMillis = 300_000

const clientId = "emqttd"
const headBytes = 14 + clientId.length

interface Pending {
  readonly correlationId: number
  readonly largestBytes: number
  readonly resolve: (body: Buffer) => void
  readonly reject: (failure: KafkaFailed) => void
  readonly timeoutMillis: number
  readonly uploadMillis: number
  readonly name: string
}

/** An alert or a handshake. As the size of a response, it would mean more than 300 MB. */
const isTlsRecord = (head: Buffer): boolean => (head[0] === 21 || head[0] === 22) && head[1] === 3

const throttleOf = (response: unknown): number =>
  typeof response === "object" && response !== null && "throttleTimeMs" in response
    ? Math.min(Number(response.throttleTimeMs), longestThrottleMillis)
    : 0

export class KafkaConnection {
  /** Such as "Kafka node 2 at kafka-2:9092". */
  readonly subject: string
  /** Set when it is closed. */
  failure: KafkaFailed | undefined
  /** Names the likely cause if the node closes the connection now. */
  closeHint = ""
  /** The time of `performance.now` from which the SASL session is too near to its end. */
  renewAt = Infinity
  private readonly socket: Socket
  private readonly pending: Array<Pending> = []
  private versions = new Map<number, { readonly minVersion: number; readonly maxVersion: number }>()
  private lastCorrelationId = 0
  private chunks: Array<Buffer> = []
  private buffered = 0
  /** The bytes that `read` waits for. */
  private needed = 4
  private throttledUntil = 0
  /** Responses come in order, so only the oldest request has a deadline. It is a time of `performance.now`. */
  private deadline = 0
  private timer: ReturnType<typeof setTimeout> | undefined
  private readonly uploads = new UploadTimes()
  private idleTimer: ReturnType<typeof setTimeout> | undefined
  private drained: (() => void) | undefined

  /** The socket is open. */
  constructor(socket: Socket, subject: string) {
    this.socket = socket
    this.subject = subject
    socket.on("data", (chunk: Buffer) => this.read(chunk))
    socket.on("error", (error) => this.close(this.unavailable(connectionReason(error) + this.closeHint)))
    socket.on("close", () => this.close(this.unavailable(`it closed the connection${this.closeHint}`)))
  }

  /** Asks for the versions that the node supports. */
  async negotiate(timeoutMillis: number): Promise<void> {
    const { apiKeys, errorCode } = await this.send(apiVersions("", ""), timeoutMillis)
    if (errorCode !== 0) throw failureOf(errorCode, this.subject)
    this.versions = new Map(apiKeys.map((range) => [range.apiKey, range]))
  }

  /** Rejects with `KafkaFailed`. The time for which Kafka throttles the connection does not count. */
  async send<Response>(request: KafkaRequest<Response>, timeoutMillis: number): Promise<Response> {
    if (this.failure !== undefined) throw this.failure
    const { encode, parse, version } = this.versionOf(request)
    const body = await this.exchange(request, version, encode(), timeoutMillis)
    try {
      const response = parse(body)
      if (shouldClientThrottle(request.key, version)) this.throttle(throttleOf(response))
      return response
    } catch (error) {
      throw this.close(this.unavailable(`its response to ${request.name} is malformed: ${errorMessage(error)}`))
    }
  }

  /** Closes it after the last response. */
  async retire(): Promise<void> {
    if (this.pending.length > 0) await new Promise<void>((resolve) => this.drained = resolve)
    this.close()
  }

  /** Returns the first failure of the connection. */
  close(failure = this.unavailable("the connection is closed")): KafkaFailed {
    if (this.failure !== undefined) return this.failure
    this.failure = failure
    clearTimeout(this.idleTimer)
    this.socket.destroy()
    this.chunks = []
    clearTimeout(this.timer)
    for (const { reject } of this.pending.splice(0)) reject(failure)
    this.drained?.()
    return failure
  }

  /** A client above its quota has to hold its next request back (KIP-219). */
  private throttle(millis: number): void {
    if (!(millis > 0)) return
    this.throttledUntil = Math.max(this.throttledUntil, performance.now() + millis)
    this.socket.cork()
    setTimeout(() => this.socket.uncork(), millis).unref()
  }

  private unavailable(reason: string): KafkaFailed {
    return kafkaFailed("unavailable", `${this.subject}: ${reason}`)
  }

  private versionOf<Response>({ key, name, versions }: KafkaRequest<Response>) {
    const range = this.versions.get(key)
    const chosen = this.versions.size === 0
      ? versions[0]
      : versions.find(({ version }) =>
        range !== undefined && version >= range.minVersion && version <= range.maxVersion
      )
    if (chosen !== undefined) return chosen
    const offered = range === undefined
      ? `no ${name} request`
      : `${name} versions ${range.minVersion} to ${range.maxVersion}`
    const ours = versions.map(({ version }) => version).join(" or ")
    const message = `${this.subject} supports ${offered}, and this broker needs version ${ours}`
    throw new VersionMissing({ kind: "setting", code: 0, codeName: "", message })
  }

  private async exchange(request: KafkaRequest<unknown>, version: number, body: Buffer, timeoutMillis: number) {
    const correlationId = this.lastCorrelationId = (this.lastCorrelationId + 1) & 0x7fffffff
    const frame = Buffer.allocUnsafe(headBytes + body.length)
    frame.writeInt32BE(frame.length - 4, 0)
    frame.writeInt16BE(request.key, 4)
    frame.writeInt16BE(version, 6)
    frame.writeInt32BE(correlationId, 8)
    frame.writeInt16BE(clientId.length, 12)
    frame.write(clientId, 14)
    frame.set(body, headBytes)
    clearTimeout(this.idleTimer)
    const { name } = request
    const largestBytes = request.lane === "fetch" ? largestFetchBytes : largestControlBytes
    const [start, uploadMillis] = [performance.now(), this.uploads.millisFor(body.length)]
    const response = await new Promise<Buffer>((resolve, reject) => {
      const count = this.pending.push({
        correlationId,
        largestBytes,
        name,
        resolve,
        reject,
        timeoutMillis,
        uploadMillis
      })
      if (count === 1) this.awaitOldest()
      this.socket.write(frame)
    })
    this.uploads.completed(body.length, performance.now() - start)
    return response
  }

  private awaitOldest(): void {
    clearTimeout(this.timer)
    const [oldest] = this.pending
    if (oldest === undefined) return
    const millis = oldest.timeoutMillis + oldest.uploadMillis
    this.deadline = performance.now() + millis
    const expire = () => {
      const left = Math.max(this.deadline, this.throttledUntil && this.throttledUntil + millis) - performance.now()
      if (left > 0) return void (this.timer = setTimeout(expire, left))
      this.close(this.unavailable(`no response to ${oldest.name} within ${Math.round(oldest.timeoutMillis)} ms`))
    }
    this.timer = setTimeout(expire, millis)
  }

  private read(chunk: Buffer): void {
    this.deadline = deadlineAfter(chunk.length, this.deadline, performance.now(), this.pending[0]?.timeoutMillis ?? 0)
    this.chunks.push(chunk)
    this.buffered += chunk.length
    while (this.failure === undefined && this.buffered >= this.needed) {
      const bytes = this.chunks.length === 1 ? this.chunks[0] as Buffer : Buffer.concat(this.chunks)
      const [first] = this.pending
      const size = bytes.readUInt32BE(0)
      if (first === undefined) return void this.close(this.unavailable("it sent bytes without a request"))
      if (size < 4 || size > first.largestBytes) return void this.close(this.sizeFailure(bytes, first))
      if (bytes.length < 4 + size) {
        this.chunks = [bytes]
        this.needed = 4 + size
        return
      }
      if (bytes.readInt32BE(4) !== first.correlationId) {
        return void this.close(this.unavailable("its response has a wrong correlation ID"))
      }
      this.buffered -= 4 + size
      this.chunks = this.buffered === 0 ? [] : [bytes.subarray(4 + size)]
      this.needed = 4
      this.pending.shift()
      this.awaitOldest()
      first.resolve(bytes.subarray(8, 4 + size))
      if (this.pending.length > 0) continue
      this.idleTimer = setTimeout(() => this.close(), idleMillis)
      this.drained?.()
    }
  }

  private sizeFailure(head: Buffer, { largestBytes }: Pending): KafkaFailed {
    if (this.versions.size > 0) {
      return this.unavailable(`its response has ${head.readUInt32BE(0)} bytes, and the limit is ${largestBytes}`)
    }
    const reason = isTlsRecord(head)
      ? "this port expects TLS. Set tls = true"
      : "this port does not speak Kafka's protocol"
    return kafkaFailed("setting", `${this.subject}: ${reason}`)
  }
}
