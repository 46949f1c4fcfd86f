// The messages and responses that the test client has got, one a line and the latest first. A message opens on a click.
import { useMemo, useState } from "preact/hooks"
import { contentOf } from "../format/payload.ts"
import { useShared } from "../state/Shared.ts"
import { texts } from "../texts.ts"
import { Card } from "../widgets/Card.tsx"
import { Payload } from "../widgets/Payload.tsx"
import { Name, Text, Time } from "../widgets/Text.tsx"
import type { Received } from "./packets.ts"
import { type Line, testState, update } from "./TestConnection.ts"

const t = texts.testClient
const previewBytes = 160
const shownBytes = 4_096
const shownProperties = 30

export const Messages = () => {
  const { lines } = useShared(testState)
  const [held, setHeld] = useState<ReadonlyArray<Line>>()
  const shown = held ?? lines
  const unseen = (lines[0]?.number ?? 0) - (shown[0]?.number ?? (lines.at(-1)?.number ?? 1) - 1)
  const clear = () => {
    update({ lines: [] })
    setHeld(held && [])
  }
  const tools = (
    <>
      <button class="plain" onClick={clear}>{t.clear}</button>
      <button aria-pressed={held !== undefined} onClick={() => setHeld(held ? undefined : lines)}>
        {held ? t.resume(unseen) : texts.page.pause}
      </button>
    </>
  )
  return (
    <Card title={t.messages} tools={tools}>
      {shown.length === 0 ? <p class="empty">{t.noMessages}</p> : (
        <ol class="events lines scroll" tabIndex={0}>
          {shown.map(({ at, message, number, text, tone }) => (
            <li key={number} class={message ? "message" : tone}>
              <Time at={at} />
              {/* New lines would push an open message out of view. */}
              {message ? <Message of={message} onOpen={() => setHeld(shown)} /> : (
                <p>
                  <Text of={text} />
                </p>
              )}
            </li>
          ))}
        </ol>
      )}
    </Card>
  )
}

const previewOf = (payload: Uint8Array): string =>
  contentOf(payload.subarray(0, previewBytes), true).text.replace(/[\t\n\r ]+/g, " ")

const Message = ({ of, onOpen }: { readonly of: Received; readonly onOpen: () => void }) => {
  const [isOpen, setOpen] = useState(false)
  // A message never changes, so its line renders once.
  const line = useMemo(() => (
    <summary>
      <b>
        <Text of={of.topic} most={60} />
      </b>
      <code class="quiet">
        <Text of={previewOf(of.payload)} lines />
      </code>
      {of.retain && <span class="count">{texts.topics.isRetained}</span>}
      <span class="count wide-only">{texts.columns.qos} {of.qos}</span>
    </summary>
  ), [of])
  return (
    <details
      onToggle={({ currentTarget: { open } }) => {
        setOpen(open)
        if (open) onOpen()
      }}
    >
      {line}
      {isOpen && <Content of={of} />}
    </details>
  )
}

const Content = ({ of: { payload, properties, qos, topic } }: { readonly of: Received }) => (
  <>
    <p class="quiet">
      <Text of={topic} /> · {texts.columns.qos} {qos}
    </p>
    {properties.slice(0, shownProperties).map(([name, value], index) => (
      <p key={index} class="quiet">
        <Name of={name} />: <Text of={value} />
      </p>
    ))}
    {properties.length > shownProperties && <p class="quiet">{t.moreProperties(properties.length - shownProperties)}
    </p>}
    <Payload
      start={useMemo(() => payload.subarray(0, shownBytes), [payload])}
      size={payload.length}
      loadAll={() => Promise.resolve(payload)}
    />
  </>
)
