// Asks the plugins about clients that connect or subscribe. After one plugin has refused, the remaining plugins are not
// asked.
import type { Subject } from "../access/rules/Rule.ts"
import type { ClientHooks } from "../connection/ConnectionServices.ts"
import type { SubscriptionRequest } from "../mqtt/Packet.ts"
import { ReasonCode, type Refusal } from "../mqtt/ReasonCode.ts"
import type { Question } from "./calls.ts"
import type { HostedPlugin, Verdict } from "./HostedPlugin.ts"
import type { Client } from "./PluginApi.ts"

type Refused = Extract<Verdict, { readonly _tag: "Refuse" }>

const clientOf = ({ address = "", clientId, listener = "", userName }: Subject): Client => ({
  clientId,
  userName,
  address,
  listener
})

/** `done` gets the refusal and the name of the plugin. */
const askEach = (
  plugins: ReadonlyArray<HostedPlugin>,
  client: Subject,
  question: Question,
  done: (refused: Refused | undefined, plugin: string) => void
): void => {
  const [plugin, ...others] = plugins
  if (plugin === undefined) return done(undefined, "")
  plugin.ask(question, client, (verdict) => {
    if (verdict._tag === "Refuse") return done(verdict, plugin.parts.name)
    askEach(others, client, question, done)
  })
}

/** Puts the hooks of the plugins into `hooks`. */
export const useForClients = (
  hooks: ClientHooks,
  all: ReadonlyArray<HostedPlugin>,
  refusedFilter: (plugin: string, client: Subject, topicFilter: string, reason: string) => void
): void => {
  const connecting = all.filter((plugin) => plugin.has("onConnect"))
  const subscribing = all.filter((plugin) => plugin.has("onSubscribe"))
  hooks.connecting = connecting.length === 0
    ? null
    : (client, done) =>
      askEach(connecting, client, { hook: "onConnect", input: clientOf(client) }, (refused, plugin) =>
        done(refused === undefined ? undefined : refusalOf(refused, plugin)))
  hooks.subscribing = subscribing.length === 0
    ? null
    : (client, subscriptions, done) => askForAll(subscribing, client, subscriptions, done, refusedFilter)
}

const refusalOf = ({ reason, reasonCode = ReasonCode.NotAuthorized }: Refused, plugin: string): Refusal => ({
  reasonCode,
  reason: `refused by the plugin ${plugin}: ${reason}`,
  reasonForClient: reason
})

/** Asks about all filters of a packet at once. It does not wait for one result before it asks the next question. */
const askForAll = (
  plugins: ReadonlyArray<HostedPlugin>,
  client: Subject,
  subscriptions: ReadonlyArray<Pick<SubscriptionRequest, "denied" | "qos" | "topicFilter">>,
  done: (refused: ReadonlySet<number>) => void,
  refusedFilter: (plugin: string, client: Subject, topicFilter: string, reason: string) => void
): void => {
  const refused = new Set<number>()
  let left = 1
  const onResult = (): void => {
    if (--left === 0) done(refused)
  }
  subscriptions.forEach(({ denied, qos, topicFilter }, index) => {
    if (denied === true) return
    left++
    const input = { ...clientOf(client), topicFilter, qos }
    askEach(plugins, client, { hook: "onSubscribe", input }, (refusal, plugin) => {
      if (refusal !== undefined) {
        refused.add(index)
        refusedFilter(plugin, client, topicFilter, refusal.reason)
      }
      onResult()
    })
  })
  onResult()
}
