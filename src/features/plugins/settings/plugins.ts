// `[plugins]`: the directory of plugins and what happens when one of them fails. `[plugin_settings.<name>]`: how one
// plugin runs, and the plugin's own values.
import { choice, codec, durationOrAuto, filePath, integer, size, trueOrFalse } from "../../../config/settingCodecs.ts"
import { isTree, type Tree } from "../../../config/SettingsSource.ts"
import { hidden, shownAddress } from "../../../config/shownAddress.ts"
import { namedSection, section, setting } from "../../../config/table.ts"

const policies = ["auto", "pass", "drop", "refuse"] as const
/** Decides about a message, a client or a subscription if a plugin gives no response. */
export type PluginPolicy = (typeof policies)[number]

export const plugins = section({
  isLive: true,
  isFileOnly: true,
  explanation: `
    Plugins are files in TypeScript or JavaScript that change, drop or refuse messages, clients and subscriptions
    (docs/guides/plugins.md). A reload loads all of them again.`,
  fields: {
    directory: setting("directory", "Plugin directory", filePath(`a directory, or "" for none`), "")`
      The directory of the plugins. "" = there are none. The broker runs each file in it that ends with .ts, .js or
      .mjs, so nobody else may write there.`,
    timeLimitMillis: setting("time_limit", "Time limit of a hook", durationOrAuto("1ms", "1m"), "auto")`
      Time limit for each call of a hook, {range}. "auto" is 1 s for onMessage, and 5 s for onConnect and onSubscribe.`,
    connectsAtATime: setting("connects_at_a_time", "Concurrent calls of onConnect", integer(1, 10_000), 64)`
      Clients about which the plugins are asked at the same time, {range}. Others wait for their turn, as for an
      authenticator (authentication.timeout). Raise it if onConnect waits for a slow service.`,
    batchSize: setting("batch_size", "Batch size", integer(1, 1_000), 64)`
      How many messages of one client go to a plugin in a thread together, {range}. Further messages wait for the next
      batch. With a slow plugin, a smaller number lets other clients wait less.`,
    onTimeout: setting("on_timeout", "When a hook is late", choice(policies), "auto")`
      The policy if a call takes longer. "auto" refuses the client, subscription or message so that it can be tried
      again, unless the plugin declares itself optional. "pass" admits them unchecked. "drop" and "refuse" refuse clients
      and subscriptions, and discard a message: "drop" acknowledges it, and "refuse" tells a publisher with MQTT 5.`,
    onFailure: setting("on_failure", "When a hook fails", choice(policies), "auto")`
      The policy for a plugin that throws, ends, returns an invalid value, is switched off, or does not load. The values
      are those of on_timeout. With "drop" and "refuse", the broker does not start if a plugin does not load.`,
    maxFailures: setting("max_failures", "Failures until a hook is off", integer(1, 1_000_000), 5)`
      A hook is switched off when it has failed or timed out for this many different users or addresses without a
      success in between, {range}; 1 counts as 2. The log has an error then. The hook comes on again by itself, after a
      second at first and a minute at most.`,
    maxStateBytes: setting("max_state", "Maximum size of the state", size("1KiB", "16MiB"), "64KiB")`
      The limit for the values that one plugin keeps in context.state, {range}.`
  }
})

export type PluginsSettings = typeof plugins.defaults

export interface PluginSettings {
  /** The name of the file without its ending. */
  readonly name: string
  /** True = the plugin runs in the broker itself and not in a thread. */
  readonly inProcess: boolean
  /** `context.settings` */
  readonly values: Readonly<Record<string, unknown>>
}

const inProcessOf = (given: unknown): boolean | undefined =>
  given === undefined || given === false || given === "false"
    ? false
    : given === true || given === "true"
    ? true
    : undefined

/** The values of a plugin have no types, so their names have to say which are secret. */
const secretName = /auth|credential|header|key|pass|pwd|salt|secret|signature|token/i

const shownValue = (value: unknown): unknown =>
  Array.isArray(value)
    ? value.map(shownValue)
    : isTree(value)
    ? shownValues(value)
    : typeof value === "string" && value.includes("://")
    ? shownAddress(value)
    : value

const shownValues = (values: Tree): Tree =>
  Object.fromEntries(
    Object.entries(values).map(([name, value]) => [
      name,
      secretName.test(name) && typeof value !== "boolean" ? hidden : shownValue(value)
    ])
  )

const onePlugin = codec("a table in which in_process is true or false", {
  shape: { kind: "other" },
  read: (input): Omit<PluginSettings, "name"> | undefined => {
    if (!isTree(input)) return undefined
    const { in_process, ...values }: Tree = input
    const inProcess = inProcessOf(in_process)
    return inProcess === undefined ? undefined : { inProcess, values }
  },
  write: ({ inProcess, values }) => ({ in_process: inProcess, ...shownValues(values) }),
  isSecret: true
})

export const pluginSettings = namedSection({
  example: "humidity",
  isLive: true,
  isFileOnly: true,
  explanation: `
    Settings of one plugin. NAME in [plugin_settings.NAME] is the name of its file without the ending. All further keys
    are for the plugin, which reads them as context.settings.`,
  fields: {
    inProcess: setting("in_process", "Run in the broker's process", trueOrFalse, false)`
      Whether the plugin runs in the broker itself. It is faster, but an endless loop stops the broker.`
  }
}, onePlugin)
