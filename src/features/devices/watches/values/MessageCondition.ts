// A condition of a watch, as the code sees it that does not load the SQL.
import type { Message } from "../../../../mqtt/Message.ts"

export interface MessageCondition {
  /** A text says why the message does not decide the condition. */
  readonly test: (message: Message) => boolean | string
  /** False if the message leaves out all values of the condition, because they have not changed. */
  readonly isAbout: (message: Message) => boolean
  /** As in "payload.temp is 9.5". */
  readonly valuesIn: (message: Message) => string
}

export type CompileCondition = (sql: string) => MessageCondition

/** Hears of a message from which this watch learns nothing. */
export type OnUnreadable = (watch: string, message: Message, reason: string) => void
