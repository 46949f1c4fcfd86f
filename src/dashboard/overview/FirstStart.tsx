// Explains how to connect. Its badge turns green when the broker gets its first client.
import { useEffect, useState } from "preact/hooks"
import type { Config } from "../../manage/config/api.ts"
import type { JointStatus } from "../../manage/node/api.ts"
import type { ListenerStatus } from "../../manage/listeners/api.ts"
import type { CurrentLoad } from "../../manage/overview/api.ts"
import { commandText } from "../format/names.ts"
import { loadLogin, login } from "../state/api.ts"
import { useAnswers, useLive } from "../state/live.ts"
import { texts } from "../texts.ts"
import { Command } from "../widgets/Copy.tsx"
import { Badge } from "../widgets/notices.tsx"

const t = texts.firstStart

/** The simplest type comes first. */
const schemes = new Map([["tcp", "mqtt"], ["tls", "mqtts"], ["ws", "ws"], ["wss", "wss"]])

const commandsFor = ({ address, name, port, type }: ListenerStatus) => {
  const host = address === "0.0.0.0" || address === "::" ? location.hostname.replace(/^\[|]$/g, "") : address
  const { anonymous, paths } = login.value ?? {}
  const needsUser = anonymous !== "anywhere" && !(anonymous === "loopback" && /^(?:127\.|::1$|localhost$)/.test(host))
  const isWebSocket = type.startsWith("ws")
  const place = `${host.includes(":") ? `[${host}]` : host}:${port}${isWebSocket ? paths?.[name] ?? "" : ""}`
  const url = `${schemes.get(type)}://${needsUser ? "USER:PASSWORD@" : ""}${place}`
  const flags = [
    "-h",
    host,
    "-p",
    String(port),
    ...type === "tls" ? ["--cafile", "ca.crt"] : [],
    ...needsUser ? ["-u", "USER", "-P", "PASSWORD"] : []
  ]
  const commands = [
    [t.subscribe, commandText(["mosquitto_sub", ...flags, "-t", "hello/#", "-v"])],
    [t.publish, commandText(["mosquitto_pub", ...flags, "-t", "hello/world", "-m", "hi", "-r"])],
    [t.script, `require("mqtt").connect(${JSON.stringify(url)}).publish("hello/world", "hi")`]
  ] as const
  // Most versions of the Mosquitto clients have no WebSocket.
  return { commands: commands.slice(isWebSocket ? -1 : 0), needsUser }
}

export const FirstStart = () => {
  const [phase, setPhase] = useState<"unknown" | "waiting" | "connected" | "closed">("unknown")
  // A change of the settings may have changed who needs a password.
  const revision = useLive<Config>("config").value?.revision
  useEffect(() => void (revision && loadLogin()), [revision])
  useAnswers<CurrentLoad>("load", ({ value }) =>
    setPhase((before) => {
      if (value === undefined) return before
      if (before === "unknown") return value.connects === 0 ? "waiting" : "closed"
      return before === "waiting" && value.connects > 0 ? "connected" : before
    }))
  const open = useLive<JointStatus>("status").value?.listeners.filter(({ port, state }) =>
    state === "running" && port > 0
  )
  const [listener] = [...schemes.keys()].flatMap((type) => open?.filter((one) => one.type === type) ?? [])
  if (phase === "unknown" || phase === "closed" || listener === undefined) return null
  const { commands, needsUser } = commandsFor(listener)
  return (
    <section class={`card first ${phase}`} aria-label={t.title}>
      <header>
        <h2>{t.title}</h2>
        <span role="status">
          <Badge tone={phase === "waiting" ? "idle" : "good"}>{t[phase]}</Badge>
        </span>
        <button class="plain" onClick={() => setPhase("closed")}>{texts.page.close}</button>
      </header>
      {commands.map(([label, text]) => (
        <div key={label} class="step">
          <span>{label}</span>
          <Command text={text} />
        </div>
      ))}
      {needsUser && <p class="note">{t.needsUser}</p>}
    </section>
  )
}
