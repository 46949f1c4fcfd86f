// The form of one row in the table of entrances. waysIn.ts and waysOut.ts have the rows.
import type { Site } from "./Site.ts"

export interface Attempt {
  /** The topic as the user of the entrance writes it. A reader uses it as its filter. */
  readonly topic: string
  /** The payload. Each attempt has its own. */
  readonly text: string
  /** The number of messages. */
  readonly times: number
  /** An entrance calls this once with the client id that it has, as late as possible before the messages pass. */
  readonly ready: (clientId: string) => Promise<void>
}

/** Makes an attempt, and waits until the broker has decided about it. Returns the broker's topic of each message that passed. */
export type Way = (site: Site, attempt: Attempt) => Promise<ReadonlyArray<string>>

export interface Entrance {
  /** The first cell of its row in docs/reference/security.md. */
  readonly name: string
  /** All ways of an entrance must give the same results. */
  readonly ways: ReadonlyArray<Way>
}

/** Writes something before the topic. The site rewrites `alias/TOPIC` to TOPIC. */
export const prefixed = (prefix: string, attempt: Attempt): Attempt => ({ ...attempt, topic: prefix + attempt.topic })

export const repeat = async (times: number, step: (index: number) => Promise<unknown>): Promise<void> => {
  for (let index = 0; index < times; index++) await step(index)
}
