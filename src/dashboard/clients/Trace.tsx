// The packets that a client sends and gets at this moment, the latest first.
import { useState } from "preact/hooks"
import type { TraceLine } from "../../trace/TraceQueue.ts"
import { login, withQuery } from "../state/api.ts"
import { useResponses } from "../state/live.ts"
import { texts } from "../texts.ts"
import { Alert } from "../widgets/notices.tsx"
import { Text, Time } from "../widgets/Text.tsx"

const kept = 100

export const Trace = ({ of }: { readonly of: { readonly client: string } | { readonly address: string } }) => {
  const [lines, setLines] = useState<ReadonlyArray<TraceLine>>([])
  const [error, setError] = useState<string>()
  const path = withQuery("trace", { ...of, payload: login.value?.payloads ? "text" : "size" })
  useResponses<ReadonlyArray<TraceLine>>(path, ({ error, value = [] }) => {
    setError(error)
    setLines((before) => [...[...value].reverse(), ...before].slice(0, kept))
  })
  return (
    <>
      <h3>{texts.client.packets}</h3>
      <Alert of={error} />
      <ol class="events scroll" tabIndex={0}>
        {lines.map(({ at, kind, name, text }, index) => (
          <li key={index} class="idle">
            <Time at={at} />
            <p>
              {(kind === "received" || kind === "sent") && <b>{texts.client[kind](name)}</b>} <Text of={text} />
            </p>
          </li>
        ))}
      </ol>
    </>
  )
}
