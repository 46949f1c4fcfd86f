// Adds the page of dead letters, and links to it from alerts and from the details of a client.
import { alertLinks, clientSections } from "../../../dashboard/slots.ts"
import { addPart } from "../../../dashboard/state/parts.ts"
import { onDemand } from "../../../dashboard/widgets/onDemand.tsx"

declare module "../../../dashboard/state/parts.ts" {
  interface PartNames {
    readonly "dead-letters": true
  }
}

addPart("dead-letters", onDemand(async () => (await import("./DeadLetters.tsx")).DeadLetters), {
  title: "Dead letters",
  place: ["traffic", 3.5],
  icon: "M3 6h18v12H3zM3 7l9 6 9-6",
  manual: "docs/guides/dead-letters.md",
  reads: "dead-letters",
  filters: ["receiver", "search", "reason", "since", "until", "of"]
})

/** The kinds of alerts whose messages can be dead letters. */
const losses =
  /^(?:session_lost|abandoned_sessions|bridge_dropped|jobs_given_up|message_(?:rejected|too_large|missed)|(?:kafka_)?dead_letter.*)$/
const AlertLink = onDemand(async () => (await import("./links.tsx")).AlertLink)

alertLinks.add(({ of }) => losses.test(of[0].kind) ? <AlertLink of={of} /> : null)
clientSections.add(async () => (await import("./links.tsx")).ClientLetters)
