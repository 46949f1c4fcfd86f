// The end of the log, the latest line first.
import { useState } from "preact/hooks"
import type { LogLine, LogLines } from "../../manage/support/api.ts"
import { useLive } from "../state/live.ts"
import { addPart } from "../state/parts.ts"
import { route } from "../state/route.ts"
import { texts } from "../texts.ts"
import { Card } from "../widgets/Card.tsx"
import { ctl } from "../widgets/Copy.tsx"
import { Search } from "../widgets/Form.tsx"
import { Alert, Badge } from "../widgets/notices.tsx"
import { MissingNodes } from "../widgets/Table.tsx"
import { Text, Time } from "../widgets/Text.tsx"

const t = texts.log

const textOf = ({ fields, level, message, node }: LogLine): string =>
  [node, level, message, ...Object.entries(fields).map((pair) => pair.join("="))].join(" ").toLowerCase()

const Log = () => <LogList key={route.value.subject} initial={route.value.subject ?? ""} />

const LogList = ({ initial }: { readonly initial: string }) => {
  const { error, value } = useLive<LogLines>("log")
  const [search, setSearch] = useState(initial)
  const [held, setHeld] = useState<LogLines>()
  const lines = (held ?? value)?.lines.filter((line) => textOf(line).includes(search.toLowerCase())).reverse()
  const isCluster = value?.missing !== undefined
  return (
    <Card
      title={texts.parts.log}
      count={lines?.length}
      command={ctl("log", "show")}
      tools={
        <button aria-pressed={held !== undefined} onClick={() => setHeld(held ? undefined : value)}>
          {texts.page.pause}
        </button>
      }
    >
      <Search label={t.search} initial={initial} onSearch={setSearch} />
      <Alert of={error} />
      <MissingNodes of={value?.missing} />
      {lines?.length === 0 && <p class="empty">{t.none}</p>}
      <ol class="log" aria-busy={lines === undefined}>
        {lines?.map(({ at, fields, level, message, node }, index) => (
          <li key={index}>
            <Time at={at} />
            <Badge tone={level === "error" ? "bad" : level === "warning" ? "warn" : "idle"}>{level}</Badge>
            <p>
              <Text of={message} />
              {isCluster && (
                <span class="count">
                  <Text of={node} />
                </span>
              )}
              {Object.entries(fields).map(([name, text]) => (
                <code key={name}>
                  {" "}
                  <span class="quiet">{name}=</span>
                  <Text of={text} most={240} />
                </code>
              ))}
            </p>
          </li>
        ))}
      </ol>
      <footer>
        <span>{t.hint}</span>
      </footer>
    </Card>
  )
}

addPart("log", Log, {
  title: texts.parts.log,
  place: ["system", 4],
  icon: "M5 3h14v18H5zM9 8h6M9 12h6M9 16h3",
  manual: "docs/operate/monitor.md#where-are-the-logs"
})
