// The mailbox of one session. It has a lane for messages of the router, one for acknowledgements of the client and one
// for commands. Other actors add entries, and the session empties the lanes in its turn. Invariants: no object is made
// for a message. A lane keeps its order, and after a crash it still has all entries that the session has not handled.
import type { Message } from "../mqtt/Message.ts"
import type { Route } from "../router/Route.ts"
import type { DurableDelivery } from "../store/DurableDelivery.ts"
import type { SessionCommand } from "./ClientConnection.ts"
import type { DurableState } from "./DurableState.ts"
import type { Outgoing } from "./outgoing/Outgoing.ts"

/** Lanes without an array share these. Nothing is ever pushed to them. */
const noRoutes: Array<Route> = []
const noRecords: Array<DurableDelivery | null> = []

/** Arrays that became longer than this are released, so that an idle session does not keep them. */
const keptLength = 64

export class Inbox {
  // The same position in the three arrays belongs to the same message. Most sessions of a large broker are idle, so a
  // lane has no array before its first entry.
  private messages: Array<Message> | null = null
  private routes = noRoutes
  /** Only a durable session has records. */
  private records = noRecords
  private acknowledgements: Array<number> | null = null
  private commands: Array<SessionCommand> | null = null

  get messageCount(): number {
    return this.messages === null ? 0 : this.messages.length
  }

  get acknowledgementCount(): number {
    return this.acknowledgements === null ? 0 : this.acknowledgements.length
  }

  /**
   * `record` is the delivery in the store, or null if the message is not stored. It is undefined for all messages of a
   * session that is not durable.
   */
  addMessage(message: Message, route: Route, record: DurableDelivery | null | undefined): void {
    if (this.messages === null) {
      this.messages = []
      this.routes = []
    }
    if (record !== undefined) {
      if (this.records === noRecords) this.records = []
      this.records.push(record)
    }
    this.messages.push(message)
    this.routes.push(route)
  }

  /** `packed` is packet identifier | reason code << 16 | packet type << 24. */
  addAcknowledgement(packed: number): void {
    if (this.acknowledgements === null) this.acknowledgements = [packed]
    else this.acknowledgements.push(packed)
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
    if (commands.length > 0) this.commands = [...commands, ...this.commands ?? []]
  }

  deliverTo(outgoing: Pick<Outgoing, "deliver">): void {
    const { messages, records, routes } = this
    if (messages === null) return
    const count = messages.length
    let taken = 0
    try {
      while (taken < count) {
        const message = messages[taken]
        const route = routes[taken]
        const record = records === noRecords ? null : records[taken] ?? null
        taken++
        if (message !== undefined && route !== undefined) outgoing.deliver(message, route, record)
      }
    } finally {
      if (taken < count) {
        this.messages = messages.slice(taken)
        this.routes = routes.slice(taken)
        if (records !== noRecords) this.records = records.slice(taken)
      } else if (count > keptLength) {
        this.messages = null
        this.routes = noRoutes
        this.records = noRecords
      } else {
        messages.length = 0
        routes.length = 0
        if (records !== noRecords) records.length = 0
      }
    }
  }

  acknowledgeTo(outgoing: Pick<Outgoing, "acknowledge">): void {
    const { acknowledgements } = this
    if (acknowledgements === null) return
    const count = acknowledgements.length
    let taken = 0
    try {
      while (taken < count) {
        const packed = acknowledgements[taken++]
        if (packed !== undefined) outgoing.acknowledge(packed >>> 24, packed & 0xffff, (packed >>> 16) & 0xff)
      }
    } finally {
      if (taken < count) this.acknowledgements = acknowledgements.slice(taken)
      else if (count > keptLength) this.acknowledgements = null
      else acknowledgements.length = 0
    }
  }

  /**
   * Removes the messages that have also come from another node. The others are recorded again. So they follow the
   * messages from that node in the store too.
   */
  placeBehind(durable: DurableState | null, hasCome: (message: Message) => boolean): void {
    const { messages, records, routes } = this
    this.messages = null
    this.routes = noRoutes
    this.records = noRecords
    messages?.forEach((message, position) => {
      const route = routes[position]
      const record = records[position]
      if (record !== null && record !== undefined) durable?.journal.done(record)
      if (route === undefined || hasCome(message)) return
      this.addMessage(message, route, durable?.deliver(message, route, route.retainAsPublished && message.retain))
    })
  }
}
