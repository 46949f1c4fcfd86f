// Shows the packets that a client sends and gets at this moment, the latest first.
import { useState } from "preact/hooks"
import type { ClientOrAddress, ClientPanel } from "../../../dashboard/slots.ts"
import { login, withQuery } from "../../../dashboard/state/api.ts"
import { useResponses } from "../../../dashboard/state/live.ts"
import { Alert } from "../../../dashboard/widgets/notices.tsx"
import { Text, Time } from "../../../dashboard/widgets/Text.tsx"
import type { TraceLine } from "../TraceQueue.ts"

const t = {
  watch: "Trace",
  packets: "Live packets",
  received: (packet: string) => `Sends ${packet}`,
  sent: (packet: string) => `Gets ${packet}`
} as const

const keptPackets = 100

const Trace = ({ of }: { readonly of: ClientOrAddress }) => {
  const [lines, setLines] = useState<ReadonlyArray<TraceLine>>([])
  const [error, setError] = useState<string>()
  const path = withQuery("trace", { ...of, payload: login.value?.payloads ? "text" : "size" })
  useResponses<ReadonlyArray<TraceLine>>(path, ({ error, value = [] }) => {
    setError(error)
    setLines((before) => [...[...value].reverse(), ...before].slice(0, keptPackets))
  })
  return (
    <>
      <h3>{t.packets}</h3>
      <Alert of={error} />
      <ol class="events scroll" tabIndex={0}>
        {lines.map(({ at, by_text, kind, name, text }, index) => (
          <li key={index} class="idle">
            <Time at={at} />
            <p>
              {(kind === "received" || kind === "sent") && <b>{t[kind](name)}</b>}{" "}
              <Text of={by_text ? `${text}: ${by_text}` : text} />
            </p>
          </li>
        ))}
      </ol>
    </>
  )
}

export const tracePanel: ClientPanel = { label: t.watch, reads: "trace", View: Trace }
