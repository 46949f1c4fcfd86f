// Adds the page of payload formats, and the way to it from a topic.
import { topicActions } from "../../../dashboard/slots.ts"
import { isOpen, mayUse } from "../../../dashboard/state/api.ts"
import { addPart } from "../../../dashboard/state/parts.ts"
import { go } from "../../../dashboard/state/route.ts"
import { onDemand } from "../../../dashboard/widgets/onDemand.tsx"

declare module "../../../dashboard/state/parts.ts" {
  interface PartNames {
    readonly payloads: true
  }
}

addPart("payloads", onDemand(async () => (await import("./Payloads.tsx")).Payloads), {
  title: "Payloads",
  place: ["setUp", 4.5],
  icon: "M8 4c-3 0-1 6-4 6 3 0 1 6 4 6M12 4c3 0 1 6 4 6-3 0-1 6-4 6",
  reads: "payloads",
  manual: "docs/guides/payloads.md"
})

topicActions.add(({ topic }) =>
  isOpen("payloads") && mayUse("PATCH", "config")
    ? <button onClick={() => go("payloads", undefined, { form: "new", topics: topic })}>Declare format</button>
    : null
)
