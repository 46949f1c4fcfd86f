// The texts about the subscriptions of a client, and about deleting sessions.
import { counted } from "../format/numbers.ts"

export const subscriptionTexts = {
  withheld: (by: string, isPartial: boolean, missed: string) =>
    `The access rules deny ${isPartial ? "some of its topics" : "it"} (${by}). Missed messages: ${missed}.`,
  waiting: (count: string) => `Messages that wait until the access rules allow them: ${count}.`,
  nearMiss: (suggestion: string) => `No known topic matches. Did you mean ${suggestion}?`,
  unchecked: (reason: string) => `The page could not check whether these filters match a topic: ${reason}`,
  missing: (nodes: ReadonlyArray<string>) => `no response from ${nodes.join(", ")}`
} as const

export const deletionTexts = {
  open: "Delete offline sessions",
  choose: { verb: "Count", title: "Delete offline sessions" },
  days: "Offline for at least (days)",
  user: "User (optional)",
  prefix: "Client id begins with (optional)",
  noMatch: "No session matches.",
  missing: (nodes: ReadonlyArray<string>) => `No response from ${nodes.join(", ")}. Their sessions may remain.`,
  confirm: (sessions: number, messages: number) => ({
    verb: "Delete",
    title: `Delete ${counted(sessions, "session")}?`,
    effect: `The clients lose their subscriptions and ${counted(messages, "waiting message")}.`
  })
} as const
