// Decides what a start does about a plugin that does not load. The broker and `emqttd check` both ask here.
import { isSystemTopic } from "../../mqtt/Topic.ts"
import { allHooks, type PluginScope } from "./calls.ts"
import type { KnownPlugins } from "./PluginStates.ts"
import type { PluginsSettings } from "./settings/plugins.ts"

/** Stands for the plugins of a directory that cannot be read. */
export const unreadDirectory = "(directory)"

/** A plugin that has never been loaded may decide about everything. */
const unknownScope: PluginScope = { topics: [], hooks: allHooks, isOptional: false }

const onlyObserves = ({ hooks, isOptional, topics }: PluginScope): boolean =>
  isOptional || hooks.every((hook) => hook === "onMessage" && topics.every(isSystemTopic))

export const endsStart = ({ onFailure }: PluginsSettings): boolean => onFailure === "drop" || onFailure === "refuse"

/** Returns what the broker refuses until the plugin loads, or undefined if it goes on without the plugin. */
export const refusedWithout = (
  name: string,
  { onFailure }: PluginsSettings,
  { scopes, unloaded }: KnownPlugins
): PluginScope | undefined => {
  if (onFailure === "pass" || unloaded.has(name)) return undefined
  const known = [...scopes].filter(([other]) => name === unreadDirectory || other === name)
  if (known.length === 0) return unknownScope
  const deciding = known.filter(([other, scope]) => !unloaded.has(other) && !onlyObserves(scope))
    .map(([, scope]) => scope)
  if (deciding.length === 0) return undefined
  return {
    topics: deciding.flatMap(({ topics }) => topics),
    hooks: allHooks.filter((hook) => deciding.some(({ hooks }) => hooks.includes(hook))),
    isOptional: false
  }
}

/** As in "new connections, the messages under a/#". */
export const describeScope = ({ hooks, topics }: Pick<PluginScope, "hooks" | "topics">): string =>
  [
    hooks.includes("onConnect") ? "new connections" : [],
    hooks.includes("onSubscribe") ? "new subscriptions" : [],
    !hooks.includes("onMessage") ? [] : topics.length === 0 ? "all messages" : `the messages under ${topics.join(" ")}`
  ].flat().join(", ")
