// Says what other settings would do to this node, as in "closes listener ws", and what that would cost. A dry run
// responds with this, and so does a change. It changes nothing.
import { Effect, Equal } from "effect"
import { hostPort } from "../../../base/platform/hostPort.ts"
import { sectionsOf } from "../../../config/Catalog.ts"
import { changedForRestart } from "../../../config/changedSettings.ts"
import { httpTable } from "../../../config/httpListeners.ts"
import type { ListenerSettings, Settings } from "../../../config/Settings.ts"
import { valueAt } from "../../../config/SettingsSource.ts"
import { isLive, type Named, type Section } from "../../../config/table.ts"
import type { Foreseen } from "../../node/api.ts"
import { closingListeners, costsOf } from "../../preview/costsOf.ts"
import { isLoss, previewOf } from "../../preview/Preview.ts"
import type { SettingsHost } from "./SettingsHost.ts"

const addressOf = ({ address, port }: Pick<ListenerSettings, "address" | "port">): string =>
  address.startsWith("unix:") ? address : hostPort(address, port)

export const foreseeEffects = Effect.fnUntraced(function* (host: SettingsHost, given: Settings) {
  const former = host.currentSettings
  const next = { ...given, node: { ...given.node, name: former.node.name } }
  const closes = closingListeners(host, next).map(({ name }) => name)
  const costs = yield* costsOf(host, { settings: next, host })
  const effects = [
    ...closes.map((name) => `closes listener ${name}`),
    ...ofListeners("listener", former.listeners, next.listeners),
    ...ofHttp(former, next),
    ...sectionsOf(next).flatMap(([table, section]) =>
      table === "listeners" || table === "http_listeners" ? [] : ofTable(table, section, former[table], next[table])
    )
  ]
  return {
    effects,
    closes,
    costs: costs.filter((one) => one.count > 0 || isLoss(one)),
    disconnects: previewOf(costs).disconnects,
    need_restart: changedForRestart(host.services.settings, next)
  } satisfies Foreseen
})

type Listening = Pick<ListenerSettings, "address" | "enabled" | "name" | "port">

function* ofListeners(noun: string, former: ReadonlyArray<Listening>, next: ReadonlyArray<Listening>) {
  for (const one of next.filter(({ enabled }) => enabled)) {
    const before = former.find(({ enabled, name }) => enabled && name === one.name)
    if (before === undefined) yield `opens ${noun} ${one.name} on ${addressOf(one)}`
    else if (addressOf(before) !== addressOf(one)) yield `moves ${noun} ${one.name} to ${addressOf(one)}`
    else if (!Equal.equals(before, one)) yield `changes ${noun} ${one.name}`
  }
}

/** Only the first worker of a node listens for HTTP. */
function* ofHttp(former: Settings, next: Settings) {
  if (next.node.worker > 1) return
  const listenersOf = ({ http: { address, enabled, port }, http_listeners }: Settings): ReadonlyArray<Listening> => [
    { name: "http", address, enabled, port },
    ...http_listeners.map((one) => ({ ...one, name: httpTable(one) }))
  ]
  const [before, after] = [listenersOf(former), listenersOf(next)]
  for (const { enabled, name } of before) {
    if (enabled && !after.some((one) => one.name === name && one.enabled)) yield `closes HTTP listener ${name}`
  }
  yield* ofListeners("HTTP listener", before, after)
}

const ofTable = (table: string, section: Section, former: object, next: object): ReadonlyArray<string> => {
  if (Array.isArray(former) && Array.isArray(next)) return [...ofNamedTables(table, former, next)]
  return Object.entries(section.fields)
    .filter(([name, one]) => isLive(section, one) && !Equal.equals(valueAt(former, [name]), valueAt(next, [name])))
    .map(([, { key }]) => `changes ${table}.${key}`)
}

function* ofNamedTables(table: string, former: ReadonlyArray<Named<object>>, next: ReadonlyArray<Named<object>>) {
  // "message_rules" becomes "message rule".
  const noun = table.replaceAll("_", " ").replace(/(?<=ch)es$|s$/, "")
  for (const { name } of former) if (!next.some((one) => one.name === name)) yield `removes ${noun} ${name}`
  for (const one of next) {
    const before = former.find(({ name }) => name === one.name)
    if (!Equal.equals(before, one)) yield `${before === undefined ? "adds" : "changes"} ${noun} ${one.name}`
  }
}
