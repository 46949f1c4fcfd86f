// Explains how to connect. Its badge turns green when the broker gets its first client.
import { useEffect, useState } from "preact/hooks"
import { isLoopback } from "../../base/platform/addresses.ts"
import type { Config } from "../../manage/config/api.ts"
import type { CurrentLoad } from "../../manage/overview/api.ts"
import type { UsersPage } from "../../manage/users/api.ts"
import { commandText } from "../format/names.ts"
import { CaButton } from "../listeners/Files.tsx"
import { type Entrance, useEntrances, useServerIdentity } from "../listeners/useEntrance.ts"
import { loadLogin, login } from "../state/api.ts"
import { useLive, useResponses } from "../state/live.ts"
import { texts } from "../texts.ts"
import { Command } from "../widgets/Copy.tsx"
import { Badge } from "../widgets/notices.tsx"
import { Paragraph } from "../widgets/Text.tsx"
import { overviewTexts } from "./texts.ts"

const t = texts.firstStart

const commandsFor = ({ flags: general, isWebSocket, needsUser, url }: Entrance, user: string | undefined) => {
  const flags = general.map((word, at) => general[at - 1] === "-u" ? user ?? word : word)
  const publish = (...more: ReadonlyArray<string>) =>
    commandText(["mosquitto_pub", ...flags, ...more, "-t", "hello/world", "-m", "hi", "-r"])
  const commands = [
    [t.subscribe, commandText(["mosquitto_sub", ...flags, "-t", "hello/#", "-v"])],
    [t.publish, publish()],
    ...user === undefined || needsUser ? [] : [[t.asUser, publish("-u", user, "-P", "PASSWORD")] as const],
    [t.script, `require("mqtt").connect(${JSON.stringify(url)}).publish("hello/world", "hi")`]
  ] as const
  // Most versions of the Mosquitto clients have no WebSocket.
  return commands.slice(isWebSocket ? -1 : 0)
}

/** The commands, and what a device on another machine needs. */
const Steps = (
  { entrance, entrances }: { readonly entrance: Entrance; readonly entrances: ReadonlyArray<Entrance> }
) => {
  const user = useLive<UsersPage>("users?limit=1").value?.users[0]?.name
  const { authority, hosts = [] } = useServerIdentity()
  const others = entrances.some((one) => one.hasOtherHosts) ? hosts.filter((one) => !isLoopback(one)).slice(0, 3) : []
  const notes = [
    entrance.needsUser ? t.needsUser : login.value?.anonymous === "loopback" && t.onlyLocal,
    others.length > 0 && t.otherHosts(others)
  ].filter(Boolean).join(" ")
  return (
    <>
      {commandsFor(entrance, user).map(([label, text]) => (
        <div key={label} class="step">
          <span>{label}</span>
          <Command text={text} />
        </div>
      ))}
      {notes !== "" && <Paragraph class="note" of={notes} />}
      {authority && entrances.some(({ mayNeedCa }) => mayNeedCa) && (
        <p class="note row">
          {t.needsCa} <CaButton pem={authority} />
        </p>
      )}
    </>
  )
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
      <Steps entrance={entrance} entrances={entrances} />
    </section>
  )
}
