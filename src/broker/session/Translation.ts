// Changes messages on their way between the broker and one client. A client below a mount point sees shorter topics,
// and the remote broker of a bridge sees the topics of its mappings. Most clients have no translation.
import type { Message } from "../../mqtt/Message.ts"
import type { QoS } from "../../mqtt/Packet.ts"

export interface Translation {
  /** The client gets no message with a higher QoS. */
  readonly maximumQoS: QoS
  /** The client has sent PUBACK for a message with QoS 2. Only a client with this method may do so. */
  lowerQoS?(): void
  /** `toClient` drops the message if it is older than this many ms. */
  maxAgeOf?(message: Message): number
  /** False: the client does not take RETAIN. */
  readonly sendsRetain: boolean
  /** Returns the message as the client gets it. It is only used for one packet. Undefined: the client does not get it. */
  toClient(message: Message): Message | undefined
  /** Why the last `toClient` has returned no message. Undefined if the client is not meant to get that one. */
  readonly refusal?: "not_sendable" | "too_large" | undefined
  /**
   * Returns the message as the broker publishes it. Undefined: nobody gets it, but its publisher gets the usual
   * acknowledgement.
   */
  toBroker(message: Message): Message | undefined
}

/**
 * Prepares packets for clients that are bridges of other brokers. Each packet has the mark of its message, by which
 * brokers recognise copies (publish/BridgeMarks.ts). A mount point is removed from topics, as for any client.
 */
export class BridgeClientTranslation implements Translation {
  readonly maximumQoS = 2
  readonly sendsRetain = true
  private readonly mounted: Translation | undefined

  constructor(mounted: Translation | undefined) {
    this.mounted = mounted
  }

  toClient(message: Message): Message | undefined {
    const shown = this.mounted === undefined ? message : this.mounted.toClient(message)
    if (shown === undefined || message.mark === undefined) return shown
    shown.mark = message.mark
    return shown.forBridge(shown.topicName)
  }

  toBroker(message: Message): Message | undefined {
    return this.mounted === undefined ? message : this.mounted.toBroker(message)
  }
}
