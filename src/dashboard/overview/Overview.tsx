// The first page: the active alerts, the load, and what is set up.
import type { ComponentChildren } from "preact"
import { isTlsType } from "../../config/listenerTypes.ts"
import type { BridgesList } from "../../features/bridges/api.ts"
import type { ListenerStatus } from "../../manage/listeners/api.ts"
import type { MessageRulesList } from "../../features/messageRules/api.ts"
import type { StreamsList } from "../../manage/streams/api.ts"
import type { UsersPage } from "../../manage/users/api.ts"
import { AddUser } from "../access/Users.tsx"
import { ActiveAlerts } from "../../features/alerts/dashboard/ActiveAlerts.tsx"
import { NoChannel } from "../../features/alerts/dashboard/Channels.tsx"
import { mayChange } from "../state/api.ts"
import { useLive } from "../state/live.ts"
import { addPart, type PartName, partOf } from "../state/parts.ts"
import { go } from "../state/route.ts"
import { useDismissal } from "../state/useDismissal.ts"
import { texts } from "../texts.ts"
import { Card } from "../widgets/Card.tsx"
import { Icon } from "../widgets/Icon.tsx"
import { Paragraph } from "../widgets/Text.tsx"
import { Figures } from "./Figures.tsx"
import { FirstStart } from "./FirstStart.tsx"
import { QueueOwners } from "./QueueOwners.tsx"

const Overview = () => {
  const [isDismissed, dismiss] = useDismissal("set-up")
  return (
    <>
      <ActiveAlerts isOnOverview />
      <FirstStart />
      <NoChannel />
      <Figures />
      <QueueOwners />
      {!isDismissed && <SetUp dismiss={dismiss} />}
    </>
  )
}

const t = texts.setUp

const namesOr = (list: ReadonlyArray<{ readonly name: string }> | undefined, hint: string): string | undefined =>
  list && (list.map(({ name }) => name).join(", ") || hint)

/** Says in one line each what is set up, and leads to the form for more. It leaves when all lines are done. */
const SetUp = ({ dismiss }: { readonly dismiss: () => void }) => {
  const listeners = useLive<ReadonlyArray<ListenerStatus>>("listeners").value?.filter(({ state }) =>
    state === "running"
  )
  const users = useLive<UsersPage>("users?limit=1").value?.total
  const bridges = useLive<BridgesList>("bridges").value?.bridges
  const rules = useLive<MessageRulesList>("message-rules").value?.rules
  const streams = useLive<StreamsList>("streams").value?.streams
  const lacksTls = listeners?.every(({ type }) => !isTlsType(type))
  const ports = listeners?.map(({ address, port, type }) => `${type} ${port || address}`).join(", ")
  if (!lacksTls && ![users, bridges?.length, rules?.length, streams?.length].includes(0)) return null
  return (
    <Card title={t.title} tools={<button class="plain" onClick={dismiss}>{texts.page.dismiss}</button>}>
      <ul class="setup">
        <Line part="access" text={users === undefined ? undefined : t.users(users)}>
          <AddUser />
        </Line>
        <Line part="listeners" text={lacksTls ? `${ports}. ${t.noTls}` : ports}>
          <Add part="listeners" verb={lacksTls ? t.addTls : texts.listeners.add} />
        </Line>
        <Line part="bridges" text={namesOr(bridges, t.bridges)}>
          <Add part="bridges" verb={texts.bridges.add} />
        </Line>
        <Line part="rules" text={namesOr(rules, t.rules)}>
          <Add part="rules" verb={texts.messageRules.add} />
        </Line>
        <Line part="streams" text={namesOr(streams, t.streams)}>
          <Add part="streams" verb={texts.streams.add} />
        </Line>
      </ul>
    </Card>
  )
}

const Line = (
  { children, part, text = "" }: {
    readonly part: PartName
    readonly text: string | undefined
    readonly children: ComponentChildren
  }
) => (
  <li>
    <Icon path={partOf(part).icon} />
    <button class="link" onClick={() => go(part)}>{texts.parts[part]}</button>
    <Paragraph class="quiet" of={text} most={160} />
    {children}
  </li>
)

const Add = ({ part, verb }: { readonly part: PartName; readonly verb: string }) =>
  mayChange() ? <button onClick={() => go(part, undefined, { form: "new" })}>{verb}</button> : null

addPart("overview", Overview, {
  title: texts.parts.overview,
  place: ["top", 1],
  icon: "M4 4h7v9H4zM15 4h5v5h-5zM15 13h5v7h-5zM4 17h7v3H4z",
  manual: "docs/operate/monitor.md#which-metrics-to-watch"
})
