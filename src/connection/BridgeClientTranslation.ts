// For clients that are bridges of other brokers: their packets have the mark of the message, by which brokers recognise
// copies (publish/BridgeMarks.ts). Below a mount point, the topics are shortened as for any client.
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
