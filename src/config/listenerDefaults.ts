// The defaults that depend on a listener's name: `[listeners.tls]` uses TLS on port 8883 unless it says otherwise.
// Pure. It works on the tree before decoding, because these defaults depend on other keys.
import { type ListenerType, listenerTypes, usualPorts } from "./sections/listener.ts"
import { isTree, mergeTrees, type Tree } from "./SettingsSource.ts"

const typeOf = (text: unknown): ListenerType | undefined => listenerTypes.find((type) => type === text)

const completed = (name: string, listener: Tree): Tree => {
  const type = listener["type"] ?? typeOf(name) ?? "tcp"
  return mergeTrees({ type, port: usualPorts[typeOf(type) ?? "tcp"] }, listener)
}

/** True if the settings have a key of any listener. An empty table does not count. */
export const namesListeners = (tree: Tree): boolean => {
  const listeners = tree["listeners"] ?? {}
  return !isTree(listeners) || Object.values(listeners).some((one) => !isTree(one) || Object.keys(one).length > 0)
}

/**
 * Adds the missing type and port of each listener. The listener `tcp` exists even if the settings do not mention it.
 */
export const withListenerDefaults = (tree: Tree): Tree => {
  const listeners = tree["listeners"] ?? {}
  if (!isTree(listeners)) return tree
  const all: Tree = mergeTrees({ tcp: {} }, listeners)
  const complete = Object.entries(all).map(([name, one]) => [name, isTree(one) ? completed(name, one) : one])
  const { listeners: _, ...rest } = tree
  return mergeTrees(rest, { listeners: Object.fromEntries(complete) })
}
