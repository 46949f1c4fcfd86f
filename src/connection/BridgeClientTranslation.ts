// Prepares packets for clients that are bridges of other brokers. Each packet has the mark of its message, by which
// brokers recognise copies (publish/BridgeMarks.ts). A mount point is removed from topics, as for any client.
import type { Message } from "../mqtt/Message.ts"
import type { Translation } from "../session/Translation.ts"

export class BridgeClientTranslation implements Translation {
  readonly maximumQoS = 2
  readonly sendsRetain = true
  private readonly mounted: Translation | undefined

  constructor(mounted: Translation | undefined) {
    this.mounted = mounted
  }

  toClient(message: Message): Message | undefined {
    const shown = this.mounted === undefined ? message : this.mounted.toClient(message)
    return shown === undefined || message.mark === undefined ? shown : message.forBridge(shown.topicName)
  }

  toBroker(message: Message): Message | undefined {
    return this.mounted === undefined ? message : this.mounted.toBroker(message)
  }
}
