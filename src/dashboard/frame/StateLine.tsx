// The first line of the page. It names the broker or the tenant, and says in words whether it works.
import { useEffect } from "preact/hooks"
import type { JointStatus } from "../../manage/node/api.ts"
import { withMarks } from "../format/names.ts"
import { spanText } from "../format/numbers.ts"
import { stateLineItems } from "../slots.ts"
import { login } from "../state/api.ts"
import { outage, useLive } from "../state/live.ts"
import { route } from "../state/route.ts"
import { useShared } from "../state/Shared.ts"
import { Fills } from "../state/Slot.tsx"
import { texts } from "../texts.ts"
import { HelpLink } from "../widgets/HelpLink.tsx"
import { Name, Text } from "../widgets/Text.tsx"
import { MenuButton } from "./Navigation.tsx"

const t = texts.state

export const StateLine = () => {
  const status = useLive<JointStatus>("status").value
  const { part } = useShared(route)
  const broken = useShared(outage)
  const name = login.value?.tenant ?? status?.node ?? "emqttd"
  useEffect(() => {
    // A hidden tab gets no updates, so the title does not show the state.
    document.title = withMarks(name)
  }, [name])
  return (
    <header class="top">
      <div class="state">
        <MenuButton />
        <h1>
          <Name of={name} />
        </h1>
        <Fills of={stateLineItems} />
        <p class="quiet about wide-only">
          {status && t.about(status.version, status.nodes?.length, spanText(status.uptime_seconds))}
        </p>
        <HelpLink to={part.manual} />
      </div>
      {broken && (
        <p class="note bad">
          <Text of={broken.reason} /> {t.old(spanText(broken.seconds))}
        </p>
      )}
    </header>
  )
}
