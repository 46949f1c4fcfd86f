// The HTTP listeners of the settings, `[http]` and `[http_listeners]`, in the forms in which others need them. Pure.
import { isTlsType } from "./listenerTypes.ts"
import {
  defaultListener,
  type HttpListenerSettings,
  type ListenerSettings,
  type NamedHttpListener,
  type Settings
} from "./Settings.ts"

/** Returns the enabled HTTP listeners. The first one has the name "http". */
export const enabledHttpListeners = ({ http, http_listeners: others }: Settings): ReadonlyArray<NamedHttpListener> =>
  [{ ...http, name: "http" }, ...others].filter(({ enabled }) => enabled)

/**
 * Returns how many connections each HTTP listener may have. All together use at most an eighth of the files that the
 * process may open, because MQTT clients need the others. `openFiles` is the limit of open files.
 */
export const httpConnections = (settings: Settings, openFiles: number): number => {
  const listeners = Math.max(1, enabledHttpListeners(settings).length)
  return Math.max(1, Math.min(settings.http.maxConnections, Math.floor(openFiles / 8 / listeners)))
}

/** Returns the table of a listener, such as "http_listeners.public". */
export const httpTable = ({ name }: Pick<NamedHttpListener, "name">): string =>
  name === "http" ? "http" : `http_listeners.${name}`

export const usesHttps = ({ acme, certificate }: HttpListenerSettings): boolean => acme || certificate !== ""

/** Converts an HTTP listener for the code that opens MQTT listeners. Missing settings come from `defaultListener`. */
export const asMqttListener = (listener: NamedHttpListener): ListenerSettings => {
  const { acme: _acme, path: _path, ...shared } = listener
  const type = usesHttps(listener) ? "tls" : "tcp"
  return { ...defaultListener, ...shared, name: httpTable(listener), type }
}

/** The enabled listeners with TLS, for MQTT and for HTTP. */
export const encryptedListeners = (settings: Settings): ReadonlyArray<readonly [table: string, ListenerSettings]> =>
  [
    ...settings.listeners.map((one) => [`listeners.${one.name}`, one] as const),
    ...enabledHttpListeners(settings).map(asMqttListener).map((one) => [one.name, one] as const)
  ].filter(([, { enabled, type }]) => enabled && isTlsType(type))
