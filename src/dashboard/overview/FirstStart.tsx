// Explains how to connect. Its badge turns green when the broker gets its first client.
import { useEffect, useState } from "preact/hooks"
import type { Config } from "../../manage/config/api.ts"
import type { CurrentLoad } from "../../manage/overview/api.ts"
import { commandText } from "../format/names.ts"
import { type Entrance, useEntrances } from "../listeners/useEntrance.ts"
import { loadLogin } from "../state/api.ts"
import { useLive, useResponses } from "../state/live.ts"
import { texts } from "../texts.ts"
import { Command } from "../widgets/Copy.tsx"
import { Badge } from "../widgets/notices.tsx"
import { overviewTexts } from "./texts.ts"

const t = texts.firstStart

const commandsFor = ({ flags, isWebSocket, url }: Entrance) => {
  const commands = [
    [t.subscribe, commandText(["mosquitto_sub", ...flags, "-t", "hello/#", "-v"])],
    [t.publish, commandText(["mosquitto_pub", ...flags, "-t", "hello/world", "-m", "hi", "-r"])],
    [t.script, `require("mqtt").connect(${JSON.stringify(url)}).publish("hello/world", "hi")`]
  ] as const
  // Most versions of the Mosquitto clients have no WebSocket.
  return commands.slice(isWebSocket ? -1 : 0)
}

export const FirstStart = () => {
  const [phase, setPhase] = useState<"unknown" | "waiting" | "connected" | "closed">("unknown")
  // A change of the settings may have changed who needs a password.
  const revision = useLive<Config>("config").value?.revision
  useEffect(() => void (revision && loadLogin()), [revision])
  useResponses<CurrentLoad>("load", ({ value }) =>
    setPhase((before) => {
      if (value === undefined) return before
      if (before === "unknown") return value.connects === 0 ? "waiting" : "closed"
      return before === "waiting" && value.connects > 0 ? "connected" : before
    }))
  const entrances = useEntrances()
  const [entrance] = entrances
  if (phase === "unknown" || phase === "closed" || entrance === undefined) return null
  return (
    <section class={`card first ${phase}`} aria-label={t.title}>
      <header>
        <h2>{t.title}</h2>
        <span role="status">
          <Badge tone={phase === "waiting" ? "idle" : "good"}>{t[phase]}</Badge>
        </span>
        <button class="plain" onClick={() => setPhase("closed")}>{texts.page.close}</button>
      </header>
      <div class="step">
        <span>{overviewTexts.addresses}</span>
        <ul class="addresses">
          {[...new Set(entrances.map(({ address }) => address))].map((one) => <li key={one}>{one}</li>)}
        </ul>
      </div>
      {commandsFor(entrance).map(([label, text]) => (
        <div key={label} class="step">
          <span>{label}</span>
          <Command text={text} />
        </div>
      ))}
      {entrance.needsUser && <p class="note">{t.needsUser}</p>}
    </section>
  )
}
