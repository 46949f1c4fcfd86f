// Says in one line each what is set up, and leads to the form for more. The card leaves when all lines are done.
import { isTlsType } from "../../config/listenerTypes.ts"
import type { ListenerStatus } from "../../manage/listeners/api.ts"
import type { StreamsList } from "../../manage/streams/api.ts"
import type { UsersPage } from "../../manage/users/api.ts"
import { AddUser } from "../access/Users.tsx"
import { type SetUpLine, setUpLines } from "../slots.ts"
import { mayChange } from "../state/api.ts"
import { useLive } from "../state/live.ts"
import { type PartName, partOf } from "../state/parts.ts"
import { go } from "../state/route.ts"
import { texts } from "../texts.ts"
import { Card } from "../widgets/Card.tsx"
import { Icon } from "../widgets/Icon.tsx"
import { Paragraph } from "../widgets/Text.tsx"

const t = texts.setUp

const Add = ({ part, verb }: { readonly part: PartName; readonly verb: string }) =>
  mayChange() ? <button onClick={() => go(part, undefined, { form: "new" })}>{verb}</button> : null

/** The line names the rows of a part. It shows the hint while there are none. */
export const lineOfNames = (
  part: PartName,
  rows: ReadonlyArray<{ readonly name: string }> | undefined,
  words: { readonly hint: string; readonly add: string }
): SetUpLine => ({
  part,
  text: rows && (rows.map(({ name }) => name).join(", ") || words.hint),
  isMissing: rows?.length === 0,
  button: <Add part={part} verb={words.add} />
})

const useUsersLine = (): SetUpLine => {
  const users = useLive<UsersPage>("users?limit=1").value?.total
  return {
    part: "access",
    text: users === undefined ? undefined : t.users(users),
    isMissing: users === 0,
    button: <AddUser />
  }
}

const useListenersLine = (): SetUpLine => {
  const running = useLive<ReadonlyArray<ListenerStatus>>("listeners").value?.filter(({ state }) => state === "running")
  const lacksTls = running?.every(({ type }) => !isTlsType(type)) ?? false
  const ports = running?.map(({ address, port, type }) => `${type} ${port || address}`).join(", ")
  return {
    part: "listeners",
    text: lacksTls ? `${ports}. ${t.noTls}` : ports,
    isMissing: lacksTls,
    button: <Add part="listeners" verb={lacksTls ? t.addTls : texts.listeners.add} />
  }
}

const useStreamsLine = (): SetUpLine =>
  lineOfNames("streams", useLive<StreamsList>("streams").value?.streams, { hint: t.streams, add: texts.streams.add })

setUpLines.add(useUsersLine, 10)
setUpLines.add(useListenersLine, 20)
setUpLines.add(useStreamsLine, 50)

export const SetUp = ({ dismiss }: { readonly dismiss: () => void }) => {
  const lines = setUpLines.fills.map((useLine) => useLine())
  if (!lines.some(({ isMissing }) => isMissing)) return null
  return (
    <Card title={t.title} tools={<button class="plain" onClick={dismiss}>{texts.page.dismiss}</button>}>
      <ul class="setup">
        {lines.map(({ button, part, text = "" }) => (
          <li key={part}>
            <Icon path={partOf(part).icon} />
            <button class="link" onClick={() => go(part)}>{partOf(part).title}</button>
            <Paragraph class="quiet" of={text} most={160} />
            {button}
          </li>
        ))}
      </ul>
    </Card>
  )
}
