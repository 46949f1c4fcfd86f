// The questions to a plugin and its results, as plain data that can go to another thread.
import type { Settings } from "../../config/Settings.ts"
import type { Client, Message, MessageChange, Properties, Subscription } from "./PluginApi.ts"

export type Hook = "onMessage" | "onConnect" | "onSubscribe"
export const allHooks: ReadonlyArray<Hook> = ["onMessage", "onConnect", "onSubscribe"]

export interface MessageInput extends Omit<Message, "text" | "json" | "properties"> {
  /** Null: there are none. */
  readonly properties: Properties | null
}

/** Tells clients apart, also those of two tenants. No client id has U+0000. */
export const callerOf = ({ clientId, tenant }: Pick<Client, "clientId" | "tenant">): string =>
  tenant === undefined ? clientId : `${tenant}\0${clientId}`

export type HookCall =
  | { readonly hook: "onMessage"; readonly input: MessageInput }
  | { readonly hook: "onConnect"; readonly input: Client }
  | { readonly hook: "onSubscribe"; readonly input: Subscription }

export interface Change extends MessageChange {
  readonly payload?: Uint8Array
}

export type Outcome =
  | { readonly _tag: "Pass" }
  | { readonly _tag: "Drop" }
  /** `onConnect` lets the client in, and names its tenant. */
  | { readonly _tag: "Tenant"; readonly name: string }
  | { readonly _tag: "Change"; readonly change: Change }
  | {
    readonly _tag: "Refuse"
    readonly reason: string
    readonly reasonCode: number | undefined
    /** Nobody has judged the request, so its sender has to get the chance to repeat it. */
    readonly isUndecided?: true
  }
  /** The plugin threw, ended, or returned an invalid result. */
  | { readonly _tag: "Failed"; readonly reason: string }
  /** It took longer than the time limit. */
  | { readonly _tag: "Late" }

export const pass = { _tag: "Pass" } as const satisfies Outcome
export const late: Outcome = { _tag: "Late" }
export const failed = (reason: string): Outcome => ({ _tag: "Failed", reason })

/** A side effect of a plugin. */
export type SideEffect =
  | {
    readonly _tag: "Publish"
    readonly topic: string
    readonly payload: Uint8Array
    readonly qos: 0 | 1 | 2
    readonly retain: boolean
  }
  | { readonly _tag: "Log"; readonly level: "info" | "warning"; readonly text: string }
  /** `json` is null if the key was deleted. */
  | { readonly _tag: "State"; readonly key: string; readonly json: string | null }

/** The requests about which a plugin decides. */
export interface PluginScope {
  readonly topics: ReadonlyArray<string>
  readonly hooks: ReadonlyArray<Hook>
  readonly isOptional: boolean
}

/** The description that a plugin exports. */
export interface PluginInfo extends PluginScope {
  readonly version: string
  readonly description: string
}

/** In milliseconds. */
export type TimeLimits = { readonly [Name in Hook]: number }

/** A login may wait for a service, as long as it does for an authenticator. A resumed session needs `onSubscribe`. */
export const timeLimitsOf = ({ timeLimitMillis: millis }: Pick<Settings["plugins"], "timeLimitMillis">): TimeLimits =>
  millis === "auto"
    ? { onMessage: 1_000, onConnect: 5_000, onSubscribe: 5_000 }
    : { onMessage: millis, onConnect: millis, onSubscribe: millis }

/** The data that a plugin gets when it is loaded. */
export interface PluginStart {
  readonly file: string
  readonly name: string
  readonly node: string
  readonly settings: Readonly<Record<string, unknown>>
  /** The kept state: JSON by key. */
  readonly state: ReadonlyMap<string, string>
  readonly maxStateBytes: number
  readonly timeLimits: TimeLimits
}

/** For `postMessage`, which copies the whole buffer behind the bytes. */
export const ownBytes = (bytes: Uint8Array): Uint8Array =>
  bytes.byteLength === bytes.buffer.byteLength ? bytes : new Uint8Array(bytes)

/** Returns the data that a plugin gets when it is loaded. `file` is an absolute path. */
export const startOf = (
  { node, plugin_settings, plugins }: Settings,
  name: string,
  file: string,
  state: PluginStart["state"]
): PluginStart => ({
  file,
  name,
  node: node.name,
  settings: plugin_settings.find((one) => one.name === name)?.values ?? {},
  state,
  maxStateBytes: plugins.maxStateBytes,
  timeLimits: timeLimitsOf(plugins)
})

export const longestLimit = ({ hooks }: PluginScope, limits: TimeLimits): number =>
  Math.max(0, ...hooks.map((hook) => limits[hook]))
