// Adds the page of the test client, whose code loads on demand.
import { addPart } from "../state/parts.ts"
import { texts } from "../texts.ts"
import { onDemand } from "../widgets/onDemand.tsx"

addPart("try", onDemand(async () => (await import("./TestClient.tsx")).TestClient), {
  title: texts.parts.try,
  reads: "topics/tree",
  place: ["traffic", 4],
  icon: "M21 3 3 10l7 4 4 7zM21 3 10 14",
  manual: "docs/reference/http.md#test-client-and-page-behavior"
})
