// The contract of a reader, which turns the messages of one kind of gateway into reports.
import type { Message } from "../../../mqtt/Message.ts"
import type { Will } from "../../../mqtt/Packet.ts"
import type { OnUnreadable } from "../watches/values/MessageCondition.ts"
import type { Report } from "./Report.ts"

export interface Change extends Partial<Report> {
  /** The message is a sign of life. */
  readonly isHeard?: boolean
  /** The publisher is this gateway, which announces itself at each connect. */
  readonly isPublisher?: boolean
}

export interface Reports {
  get(id: string): Report | undefined
  /** Adds the sensor if it is new. */
  put(id: string, change: Change): void
  forget(id: string): void
  /** Forgets the other sensors of this gateway. */
  keepOnly(gateway: string, ids: ReadonlySet<string>): void
  /** The will of the connection that has sent the message, if that client is connected to this node. */
  willOf(message: Message): Will | undefined
  readonly onUnreadable: OnUnreadable
}

export interface Reader {
  /** A new watch reads the retained messages of these filters, in this order. */
  readonly retained: ReadonlyArray<string>
  read(message: Message, reports: Reports): void
}
