// The upgrade steps for clients that had rights because of their loopback address.
import * as NodeFileSystem from "@effect/platform-node/NodeFileSystem"
import { Effect, Schema } from "effect"
import { readText } from "../../../access/readText.ts"
import { parsers } from "../../../access/rules/loadRules.ts"
import { concerns, nobodyKnown, type Rule, type Subject } from "../../../access/rules/Rule.ts"
import { keptRuleOf, ruleKind } from "../../../access/rules/RuleDatabase.ts"
import { withLocalReaders } from "../../../access/rules/withLocalReaders.ts"
import { userKind, userOf } from "../../../access/users/User.ts"
import { atOnce } from "../../../base/otp/inSlices.ts"
import { isLoopback } from "../../../base/platform/addresses.ts"
import { admitsBy } from "../../../base/platform/network.ts"
import { someOf, truncated } from "../../../base/std/text.ts"
import { authenticatorsOf } from "../../../config/anonymousAccess.ts"
import { tomlValue } from "../../../config/renderSettings.ts"
import { type RuleSource, writeSource } from "../../../config/sections/authorization.ts"
import { tenantOfSession } from "../../../config/sessionIds.ts"
import type { ListenerSettings } from "../../../config/Settings.ts"
import type { Installation, UpgradeStep } from "../../../manage/upgrade/UpgradeStep.ts"
import { eachRecord, eachSession } from "../../../store/eachRecord.ts"
import { jsonCodec } from "../../../store/RecordKind.ts"
import { deviceRecordKind } from "../../../store/StoredState.ts"

type Store = Installation["store"]

/** A part of a record of the device list, which leaves out empty fields. */
const Device = Schema.Struct({
  address: Schema.optional(Schema.String),
  user_name: Schema.optional(Schema.String),
  connected_at: Schema.optional(Schema.Number),
  message_at: Schema.optional(Schema.Number),
  is_established: Schema.optional(Schema.Boolean)
})
const deviceCodec = jsonCodec(Device)

/** A tenant's client always has a login, and never reads `$SYS`. */
const eachDevice = (store: Store, take: (clientId: string, device: typeof Device.Type) => void) =>
  eachRecord(store, deviceRecordKind, ({ key, value }) => {
    const device = deviceCodec.decode(key, value)
    if (device?.connected_at !== undefined && tenantOfSession(key) === undefined) take(key, device)
  })

const someIds = (clientIds: Iterable<string>): string => someOf([...new Set(clientIds)].map((id) => truncated(id, 64)))

const takesLocalClients = (listener: ListenerSettings): boolean =>
  listener.enabled && (["0.0.0.0", "::"].includes(listener.address) || isLoopback(listener.address)) &&
  ["127.0.0.1", "::1"].some(admitsBy(listener))

/** A script with a new client id at each run leaves no trace. So the store can name clients, but not rule them out. */
export const localLogins: UpgradeStep = {
  name: "local_logins",
  find: Effect.fnUntraced(function* ({ loaded: { originOf, settings }, store }) {
    if (settings.access.anonymous !== "nowhere" || originOf(["access", "anonymous"]) !== undefined) return undefined
    const wasOpen = settings.listeners.some((listener) =>
      takesLocalClients(listener) && authenticatorsOf(settings, listener).includes("anonymous")
    )
    if (!wasOpen) return undefined
    const known: Array<string> = []
    yield* eachDevice(store, (clientId, { address = "", user_name }) => {
      if (user_name === undefined && isLoopback(address)) known.push(clientId)
    })
    if (store !== undefined) {
      yield* eachSession(store, ({ row: { clientId, owner = "" } }) => {
        if (isLoopback(owner.replace(/^address /, ""))) known.push(clientId)
      })
    }
    const evidence = known.length === 0
      ? "The store knows no such client, but scripts leave no trace there."
      : `These have connected without one: ${someIds(known)}.`
    return {
      loss: `The broker has authentication, so clients on its own machine now need a login too. ${evidence}`,
      choices: [
        { line: `access.anonymous = "nowhere"`, effect: "refuses them; emqttd pub and sub use the data directory" },
        { line: `access.anonymous = "loopback"`, effect: "admits them, and everybody who comes through a tunnel" }
      ]
    }
  })
}

/** A file that cannot be read is an error of the settings, which `emqttd check` reports by itself. */
const textOf = ({ path, rules }: RuleSource) =>
  readText("authorization.sources", path).pipe(
    Effect.orElseSucceed(() => undefined),
    Effect.map((text) => rules?.join("\n") ?? text ?? ""),
    Effect.provide(NodeFileSystem.layer)
  )

/** Returns the position of the default access rules, and the rules before them. Undefined if nobody reaches them. */
const findDefaults = Effect.fnUntraced(function* ({ loaded: { settings }, store }: Installation) {
  const earlier: Array<Rule> = []
  for (const [index, source] of settings.authorization.sources.entries()) {
    const { path, type } = source
    if (type === "default") {
      const local = withLocalReaders({ file: "", rules: [], dialect: "first_match" }, settings)
      return { index, earlier: [...earlier, ...local.rules] }
    }
    if (type === "mosquitto") return undefined
    if (type === "built_in") {
      yield* eachRecord(store, ruleKind.name, ({ key, value }) => {
        const kept = keptRuleOf(key, value)
        if (kept !== undefined) earlier.push(kept.rule)
      })
    } else if (type === "inline" || type === "acl_config" || type === "toml") {
      const text = yield* textOf(source)
      for (const rule of atOnce(parsers[type](path, text)).rules.rules) earlier.push(rule)
    }
  }
  return undefined
})

const isAboutSys = ({ action, topics }: Rule): boolean =>
  action !== "publish" && (topics?.some(({ filter }) => filter.startsWith("$SYS")) ?? true)

/**
 * Only a persistent session shows its subscriptions. Of the other clients, the user "dashboard" counts, and a regular
 * local client that never publishes, as a monitor does.
 */
const likelyReaders = Effect.fnUntraced(function* (store: NonNullable<Store>) {
  const readers: Array<Subject> = []
  const add = (clientId: string, userName: string | undefined, address = "127.0.0.1") =>
    readers.push({ ...nobodyKnown(clientId), userName, address })
  yield* eachSession(store, ({ row: { clientId, userName }, subscriptions }) => {
    const reads = subscriptions.some(({ topicFilter }) => /^(?:\$share\/[^/]*\/|\$queue\/)?\$SYS\//.test(topicFilter))
    if (reads && userName !== undefined && tenantOfSession(clientId) === undefined) add(clientId, userName ?? undefined)
  })
  yield* eachDevice(store, (clientId, { address = "", is_established, message_at, user_name }) => {
    const isMonitor = isLoopback(address) && is_established === true && message_at === undefined
    if (isMonitor || user_name === "dashboard") add(clientId, user_name, address)
  })
  const superusers = new Set<string | undefined>()
  yield* eachRecord(store, userKind.name, ({ key, value }) => {
    if (userOf(key, value)?.superuser === true) superusers.add(key)
  })
  return readers.filter(({ userName }) => !superusers.has(userName))
})

const maxNamedUsers = 10
const onLoopback = [`{ipaddr, "127.0.0.0/8"}`, `{ipaddr, "::1"}`]

/** Names the users if it can. Otherwise it returns the former default. */
const whoOf = (readers: ReadonlyArray<Subject>): string => {
  const names = [...new Set(readers.map(({ userName }) => userName ?? ""))]
  const canName = names.length <= maxNamedUsers && names.every((name) => /^[\w.@-]+$/.test(name))
  const user = (name: string) => `{user, "${name}"}`
  const all = canName ? names.map(user) : [...onLoopback, ...names.includes("dashboard") ? [user("dashboard")] : []]
  return all.length === 1 ? all.join() : `{'or', [${all.join(", ")}]}`
}

export const sysReaders: UpgradeStep = {
  name: "sys_readers",
  find: Effect.fnUntraced(function* (installation) {
    const { loaded: { settings }, store } = installation
    const defaults = yield* findDefaults(installation)
    if (store === undefined || defaults === undefined) return undefined
    const deciding = defaults.earlier.filter(isAboutSys)
    const readers = (yield* likelyReaders(store)).filter((reader) =>
      // The other step is about the clients that are refused altogether.
      (reader.userName !== undefined || settings.access.anonymous !== "nowhere") &&
      !deciding.some(({ who }) => concerns(who, reader, false))
    )
    if (readers.length === 0) return undefined
    const lineWith = (rule: string): string => {
      const added: RuleSource = { type: "inline", path: "", rules: [`{${rule}, subscribe, ["$SYS/#"]}.`] }
      const sources = settings.authorization.sources.toSpliced(defaults.index, 0, added)
      return `authorization.sources = ${tomlValue(sources.map(writeSource))}`
    }
    return {
      loss: `The default access rules no longer give $SYS to every local client and to the user "dashboard". ` +
        `These may read it: ${someIds(readers.map(({ clientId }) => clientId))}.`,
      choices: [
        { line: lineWith(`allow, ${whoOf(readers)}`), effect: "lets them read it" },
        { line: lineWith("deny, all"), effect: "denies it" }
      ]
    }
  })
}
