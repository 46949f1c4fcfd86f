// Adds the page of alerts, and shows them in the frame and on the overview.
import { navigationBadges, overviewCards, stateLineItems } from "../../../dashboard/slots.ts"
import { addPart } from "../../../dashboard/state/parts.ts"
import { ActiveAlerts } from "./ActiveAlerts.tsx"
import { Alerts } from "./Alerts.tsx"
import { NoChannel } from "./Channels.tsx"
import { AlertCount, Health } from "./Health.tsx"
import { alertTexts } from "./texts.ts"

declare module "../../../dashboard/state/parts.ts" {
  interface PartNames {
    readonly alerts: true
  }
}

addPart("alerts", Alerts, {
  title: alertTexts.title,
  place: ["top", 2],
  icon: "M4 17h16l-2-3v-4a6 6 0 0 0-12 0v4zM10 20h4",
  manual: "docs/guides/alerts.md",
  reads: "alerts"
})

stateLineItems.add(Health)
navigationBadges.add(AlertCount)
overviewCards.add(() => <ActiveAlerts isOnOverview />, 10)
overviewCards.add(NoChannel, 30)
