// The PUBLISH packets of one connection that wait for access rules or plugins. This is one packet, or a batch for a
// plugin in a thread. A batch has the packets that had arrived when its first one was read. Made by Incoming.
// The packets are handled in their order, and before any later packet or protocol error. Plugins get a
// message once, and only if the access rules allow it and it is not a QoS 2 duplicate.
import type { FrameReader } from "../../../mqtt/FrameReader.ts"
import type { Message } from "../../../mqtt/Message.ts"
import { PacketType } from "../../../mqtt/Packet.ts"
import { ProtocolError } from "../../../mqtt/ProtocolError.ts"
import { type HookResult, type MessageHooks, whenHookDecides } from "../../publish/MessageHooks.ts"
import { isAllowed } from "../../publish/publish.ts"
import type { Source } from "../../publish/Source.ts"
import type { ConnectionServices } from "../ConnectionServices.ts"
import type { FrameSource } from "../takeFrames.ts"

/** A PUBLISH that is decoded and counted, but not published yet. */
export interface Received {
  readonly message: Message
  readonly packetIdentifier: number
  /** These two count only for QoS 2. */
  readonly digest: number
  readonly dup: boolean
  /** The translation of the connection has dropped the message, so it is only acknowledged. */
  readonly isSkipped: boolean
  readonly tooFast: boolean
  readonly arrivedAt: number
}

/** The part of Incoming that decodes and publishes. */
export interface PublishHandler extends Source {
  /** True while the broker reads nothing from the client. */
  readonly isFull: boolean
  /** Throws ProtocolError. */
  read(reader: FrameReader): Received
  /** True if a QoS 2 message would be published, after `before` other new ones. */
  isNewExchange(received: Received, before: number): boolean
  /** Returns false if the message has to wait. Throws ProtocolError. */
  handleReceived(received: Received, hookResult: HookResult | undefined): boolean
}

/** The cost of a packet, for `Scheduler.spend`. */
const stepsPerPacket = 8

export class WaitingPublishes {
  private readonly services: ConnectionServices
  private readonly handler: PublishHandler
  private readonly connection: FrameSource
  private readonly packets: Array<Received>
  /** The results of the plugins, by the position of the packet. The last packet may have none. */
  private results: ReadonlyArray<HookResult> = []
  private handled = 0
  /** Deals with the packet or the error that has ended the batch. */
  private afterwards: (() => void) | undefined

  constructor(services: ConnectionServices, handler: PublishHandler, connection: FrameSource, first: Received) {
    this.services = services
    this.handler = handler
    this.connection = connection
    this.packets = [first]
  }

  /** Waits for the step of `publish` that has returned `later`, and then publishes the message again. */
  wait(): void {
    const { hooks } = this.services.publish
    this.connection.awaitResults(() => this.resume(), (done) => whenHookDecides(hooks, this.handler, done))
  }

  /** Reads the PUBLISH packets that follow the first one, and gives their messages to the plugins together. */
  runHooks(hooks: MessageHooks, reader: FrameReader): void {
    const messages = this.collect(hooks.batchSize, reader)
    let wake: (() => void) | undefined
    let isDone = false
    hooks.runAll(messages, (results) => {
      this.results = results
      isDone = true
      wake?.()
    })
    if (isDone) return this.resume()
    this.connection.awaitResults(() => this.resume(), (done) => {
      wake = done
      return () => {
        wake = undefined
      }
    })
  }

  /** Returns the messages for the plugins. A packet that they must not get ends the batch, and is handled alone. */
  private collect(batchSize: number, reader: FrameReader): ReadonlyArray<Message> {
    const { handler } = this
    const messages: Array<Message> = []
    const exchanges = new Set<number>()
    let bytesLeft = this.services.settings.connection.mailboxBytes
    for (let next = this.packets[0]; next !== undefined; next = this.readNext(reader)) {
      const { isSkipped, message, packetIdentifier, tooFast } = next
      if (isSkipped || tooFast || this.services.rewriter.concern(message, handler) || !isAllowed(message, handler)) {
        break
      }
      if (message.qos === 2) {
        if (exchanges.has(packetIdentifier) || !handler.isNewExchange(next, exchanges.size)) break
        exchanges.add(packetIdentifier)
      }
      messages.push(message)
      bytesLeft -= message.end - message.start
      if (messages.length === batchSize || bytesLeft <= 0 || handler.isFull) break
    }
    return messages
  }

  /** Adds the next packet if it is a valid PUBLISH. */
  private readNext(reader: FrameReader): Received | undefined {
    try {
      if (!this.connection.nextFrame()) return undefined
      if (reader.header >> 4 === PacketType.Publish) {
        const received = this.handler.read(reader)
        this.packets.push(received)
        return received
      }
      this.afterwards = () => this.connection.onFrame()
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error
      this.afterwards = () => {
        throw error
      }
    }
    return undefined
  }

  private resume(): void {
    const { handler, packets } = this
    for (let next = packets[this.handled]; next !== undefined; next = packets[this.handled]) {
      if (!handler.handleReceived(next, this.results[this.handled])) return this.wait()
      // A result that was fetched for this message does not hold for the next one.
      handler.permissions?.settle()
      // If no result is missing, `wait` only lets other clients have their turn.
      if (++this.handled < packets.length && this.services.scheduler.spend(stepsPerPacket)) return this.wait()
    }
    this.afterwards?.()
  }
}
