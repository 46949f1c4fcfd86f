// `[plugins]`: the directory of plugins and what happens when one of them fails. `[plugin_settings.<name>]`: how one
// plugin runs, and the plugin's own values.
import { choice, codec, duration, filePath, integer, type SettingCodec, size } from "../settingCodecs.ts"
import { isTree, type Tree } from "../SettingsSource.ts"
import { hidden, shownAddress } from "../shownAddress.ts"
import type { Fields } from "../table.ts"

const policies = ["pass", "drop", "refuse"] as const
/** Decides about a message, a client or a subscription if a plugin gives no answer. */
export type PluginPolicy = (typeof policies)[number]

export interface PluginsSettings {
  /** "" = there are no plugins. */
  readonly directory: string
  readonly timeLimitMillis: number
  /** How many messages of one client go to a plugin in a thread together. */
  readonly batchSize: number
  readonly onTimeout: PluginPolicy
  readonly onFailure: PluginPolicy
  /** A hook pauses after it has failed for this number of different senders in a row. */
  readonly maxFailures: number
  /** The limit for `context.state` of one plugin. */
  readonly maxStateBytes: number
}

export const pluginsDefaults: PluginsSettings = {
  directory: "",
  timeLimitMillis: 100,
  batchSize: 64,
  onTimeout: "pass",
  onFailure: "pass",
  maxFailures: 5,
  maxStateBytes: 64 * 1024
}

export const plugins: Fields<PluginsSettings> = {
  directory: ["directory", filePath(`a directory, or "" for none`)],
  timeLimitMillis: ["time_limit", duration({ minimum: "1ms", maximum: "1m" })],
  batchSize: ["batch_size", integer(1, 1_000)],
  onTimeout: ["on_timeout", choice(policies)],
  onFailure: ["on_failure", choice(policies)],
  maxFailures: ["max_failures", integer(1, 1_000_000)],
  maxStateBytes: ["max_state", size(1024, 16 * 1024 * 1024)]
}

export interface PluginSettings {
  /** The name of the file without its ending. */
  readonly name: string
  /** True = the plugin runs in the broker itself and not in a thread. */
  readonly inProcess: boolean
  /** `context.settings` */
  readonly values: Readonly<Record<string, unknown>>
}

type Unnamed = Omit<PluginSettings, "name">

export const pluginSettingsKeys = ["in_process"]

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

export const pluginSettings: SettingCodec<Unnamed> = codec(
  "a table in which in_process is true or false",
  (value): value is Unnamed => isTree(value) && isTree(value["values"]),
  (input) => {
    if (!isTree(input)) return undefined
    const { in_process, ...values }: Tree = input
    const inProcess = inProcessOf(in_process)
    return inProcess === undefined ? undefined : { inProcess, values }
  },
  ({ inProcess, values }) => ({ in_process: inProcess, ...shownValues(values) }),
  true
)
