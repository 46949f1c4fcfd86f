// The first page: the load, what is set up, and the cards of features.
import { overviewCards } from "../slots.ts"
import { addPart } from "../state/parts.ts"
import { Fills } from "../state/Slot.tsx"
import { useDismissal } from "../state/useDismissal.ts"
import { texts } from "../texts.ts"
import { Figures } from "./Figures.tsx"
import { FirstStart } from "./FirstStart.tsx"
import { QueueOwners } from "./QueueOwners.tsx"
import { SetUp } from "./SetUp.tsx"

overviewCards.add(FirstStart, 20)
overviewCards.add(Figures, 40)
overviewCards.add(QueueOwners, 50)

const Overview = () => {
  const [isDismissed, dismiss] = useDismissal("set-up")
  return (
    <>
      <Fills of={overviewCards} />
      {!isDismissed && <SetUp dismiss={dismiss} />}
    </>
  )
}

addPart("overview", Overview, {
  title: texts.parts.overview,
  place: ["top", 1],
  icon: "M4 4h7v9H4zM15 4h5v5h-5zM15 13h5v7h-5zM4 17h7v3H4z",
  manual: "docs/operate/monitor.md#which-metrics-to-watch"
})
