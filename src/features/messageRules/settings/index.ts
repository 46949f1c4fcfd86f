// Declares the settings of message rules and sinks, and exports what another feature needs to add a type of sink.
import { ignoredIn } from "../../../config/ignoredSettings.ts"
import { isRuleZone, ruleZone } from "../../../config/sessionIds.ts"
import type { Settings } from "../../../config/Settings.ts"
import type { SettingsDeclaration } from "../../../config/SettingsDeclaration.ts"
import { messageRuleDefaults, messageRules } from "./messageRules.ts"
import { type SinkSettings, sinksSection, tableOfSink, typeOfSink } from "./sinks.ts"

export { qosOrPlaceholder, retainOrPlaceholder } from "./messageRules.ts"
export type { SinkDeclarations, SinkSettings } from "./sinks.ts"
export { serverFields, sinkType } from "./sinkType.ts"

declare module "../../../config/Settings.ts" {
  interface Settings {
    readonly message_rules: typeof messageRules.defaults
    readonly sinks: ReadonlyArray<SinkSettings>
  }
}

/** With FOREACH, the messages of one turn can have many times more results than `session.mailbox_capacity` expects. */
const ruleMailbox = 262_144

/** The reader of a rule takes many results at a time, because a sink writes them in batches. */
const ofZone: SettingsDeclaration["ofZone"] = (settings, zone) => {
  if (!isRuleZone(zone)) return undefined
  const rule = settings.message_rules.find(({ name }) => ruleZone(name) === zone) ?? messageRuleDefaults
  const { queueBytes: maxBytes, queueMessages: capacity, whenFull } = rule
  const mailboxCapacity = Math.max(ruleMailbox, settings.session.mailboxCapacity)
  return {
    ...settings,
    session: { ...settings.session, maxInflight: 65_535, mailboxCapacity },
    queue: { ...settings.queue, capacity, maxBytes, whenFull },
    authentication: { ...settings.authentication, takeover: "anyone" }
  }
}

/** The core checks the URLs of databases. */
const isPlainWebService = (sink: SinkSettings): boolean =>
  /^http:/i.test(sink.url) && typeOfSink(sink).database === undefined && "url" in typeOfSink(sink).fields

const ofTls = ["tls", "ca", "certificate", "key"] as const

const hasRules = ({ message_rules }: Settings): boolean => message_rules.length > 0

export const settings: SettingsDeclaration = {
  tables: (all) => ({
    message_rules: { ...messageRules, category: "Data flow", place: ["streams", 10] },
    sinks: { ...sinksSection(all), category: "Data flow", place: ["streams", 20] }
  }),
  common: {
    forward: [
      ["message_rules.readings.sql", 'SELECT topic, payload FROM "sensors/#"'],
      ["message_rules.readings.sink", "backend"],
      ["sinks.backend.type", "http"],
      ["sinks.backend.url", "https://backend.example.com/readings"]
    ]
  },
  databases: ({ sinks }) =>
    sinks.map((sink) => ({ kind: typeOfSink(sink).database, table: `sinks.${sink.name}`, values: sink })),
  ignored: ({ sinks }) =>
    sinks.filter(isPlainWebService).flatMap((values) =>
      ignoredIn({ table: `sinks.${values.name}`, fields: tableOfSink(values).fields, values }, ofTls, {
        because: "the url begins with http:// instead of https://"
      })
    ),
  ofZone,
  fileChecks: { isNeeded: hasRules, load: () => import("./fileChecks.ts") }
}
