// The mailbox of one session. It has a list for messages of the router, one for acknowledgements of the client and one
// for commands. Other actors add entries, and the session empties the lists in its turn. No object is made
// for a message. A list keeps its order, and after a crash it still has all entries that the session has not handled.
import type { Message } from "../../mqtt/Message.ts"
import type { DurableDelivery } from "../../store/DurableDelivery.ts"
import type { Route } from "../router/Route.ts"
import type { SessionCommand } from "./ClientConnection.ts"
import type { DurableState } from "./DurableState.ts"
import type { Outgoing } from "./outgoing/Outgoing.ts"

/** All lists share this array until they get their first entry. Nothing is ever written to it. */
const none: Array<never> = []

/** Arrays that became longer than this are released, so that an idle session does not keep them. */
const keptLength = 64

export class Inbox {
  // The arrays keep their length, because shortening an array is slow. So the counts say how many entries there are.
  messageCount = 0
  acknowledgementCount = 0
  // The same position in the three arrays belongs to the same message. Most sessions of a large broker are idle, so a
  // list has no array before its first entry.
  private messages: Array<Message | null> = none
  private routes: Array<Route | null> = none
  /** Only a durable session has records. */
  private records: Array<DurableDelivery | null> = none
  private acknowledgements: Array<number> = none
  private commands: Array<SessionCommand> | null = null

  /**
   * `record` is the delivery in the store, or null if the message is not stored. It is undefined for all messages of a
   * session that is not durable.
   */
  addMessage(message: Message, route: Route, record: DurableDelivery | null | undefined): void {
    const position = this.messageCount++
    if (this.messages === none) {
      this.messages = [null]
      this.routes = [null]
    }
    this.messages[position] = message
    this.routes[position] = route
    if (record === undefined) return
    if (this.records === none) this.records = [null]
    this.records[position] = record
  }

  /** `packed` is packet identifier | reason code << 16 | packet type << 24. */
  addAcknowledgement(packed: number): void {
    if (this.acknowledgements === none) this.acknowledgements = [packed]
    this.acknowledgements[this.acknowledgementCount++] = packed
  }

  addCommand(command: SessionCommand): void {
    if (this.commands === null) this.commands = [command]
    else this.commands.push(command)
  }

  /** Returns null if there are none. Commands that come while these are handled wait for the next turn. */
  takeCommands(): ReadonlyArray<SessionCommand> | null {
    const { commands } = this
    this.commands = null
    return commands
  }

  /** Puts back commands that were not handled because of a crash. They come before newer ones. */
  returnCommands(commands: ReadonlyArray<SessionCommand>): void {
    this.commands = [...commands, ...this.commands ?? []]
  }

  get waitingMessages(): ReadonlyArray<Message | null> {
    return this.messages.slice(0, this.messageCount)
  }

  /** The sequences that the waiting messages have in the store. */
  get sequences(): ReadonlyArray<number> {
    return this.records.slice(0, this.messageCount).flatMap((record) => record?.sequence ?? [])
  }

  /** The waiting messages without those of shared groups. */
  get unsharedMessages(): ReadonlyArray<Message> {
    return this.waitingMessages.flatMap((message, at) => this.routes[at]?.group === undefined ? message ?? [] : [])
  }

  /** Also delivers the messages that are added meanwhile. Messages beyond `most` stay here. */
  deliverTo(outgoing: Pick<Outgoing, "deliver">, most = Infinity): void {
    const { messages, records, routes } = this
    let taken = 0
    try {
      while (taken < this.messageCount && taken < most) {
        const message = messages[taken] as Message
        const route = routes[taken] as Route
        const record = records === none ? null : records[taken] ?? null
        if (record !== null) records[taken] = null
        messages[taken] = routes[taken] = null
        taken++
        outgoing.deliver(message, route, record)
      }
    } finally {
      this.messageCount -= taken
      if (this.messageCount > 0) { for (const list of [messages, routes, records]) list.splice(0, taken) }
      else if (messages.length > keptLength) this.messages = this.routes = this.records = none
    }
  }

  acknowledgeTo(outgoing: Pick<Outgoing, "acknowledge">): void {
    const { acknowledgements } = this
    let taken = 0
    try {
      while (taken < this.acknowledgementCount) {
        const packed = acknowledgements[taken++] as number
        outgoing.acknowledge(packed >>> 24, packed & 0xffff, (packed >>> 16) & 0xff)
      }
    } finally {
      this.acknowledgementCount -= taken
      if (this.acknowledgementCount > 0) acknowledgements.splice(0, taken)
      else if (acknowledgements.length > keptLength) this.acknowledgements = none
    }
  }

  /**
   * Removes the messages that have also come from another node. The remaining messages are recorded again, so that the
   * store also has them after the messages from that node.
   */
  placeBehind(durable: DurableState | null, hasCome: (message: Message, route: Route) => boolean): void {
    const { messages, records, routes } = this
    this.messages = this.routes = this.records = none
    this.messageCount = 0
    messages.forEach((message, position) => {
      const route = routes[position] as Route
      const record = records[position]
      if (record !== null && record !== undefined) durable?.journal.done(record)
      if (message === null || hasCome(message, route)) return
      this.addMessage(message, route, durable?.deliver(message, route, route.retainAsPublished && message.retain))
    })
  }
}
