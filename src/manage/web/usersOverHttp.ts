// Decides from where MQTT users may log in over HTTP. A password must not work there if the MQTT listener that
// `http.users_of` names would not take it: from another address, or without a client certificate. Pure.
import { isLoopback } from "../../base/platform/addresses.ts"
import { admitsBy } from "../../base/platform/network.ts"
import { unknownAddress } from "../../base/platform/Tcp.ts"
import { authenticatorsOf } from "../../config/anonymousAccess.ts"
import type { LoadedSettings } from "../../config/loadSettings.ts"
import { authenticatorDeclarations } from "../../config/sections/authentication.ts"
import { httpDefaults } from "../../config/sections/http.ts"
import type { ListenerSettings, Settings } from "../../config/Settings.ts"

const listenerOfUsers = ({ http, listeners }: Settings) => listeners.find(({ name }) => name === http.usersOf)

/** False if no MQTT user can have a password that works here. */
export const usersMayCall = (settings: Settings): boolean => {
  const listener = listenerOfUsers(settings)
  return listener !== undefined &&
    authenticatorsOf(settings, listener).some((link) =>
      link !== "anonymous" && authenticatorDeclarations[link].checks !== "client_certificate"
    )
}

/** True if the operator has named the listener. */
export const isListenerChosen = ({ originOf, settings }: LoadedSettings): boolean =>
  settings.http.usersOf !== httpDefaults.usersOf || originOf(["http", "users_of"]) !== undefined

export const isOnlyLocal = ({ address }: { readonly address: string }): boolean =>
  address.startsWith("unix:") || address === "localhost" || isLoopback(address)

const filters = new WeakMap<ListenerSettings, (address: string) => boolean>()

const objectionOf = (listener: ListenerSettings, address: string): string | undefined => {
  const { allow, clientCertificate, deny, name } = listener
  if (clientCertificate === "required") return `the listener ${name} requires a client certificate`
  if (allow.length + deny.length === 0) return undefined
  const admits = filters.get(listener) ?? admitsBy(listener)
  filters.set(listener, admits)
  return address !== unknownAddress && admits(address) ? undefined : `the listener ${name} does not allow this address`
}

/**
 * Returns why no MQTT user may log in from this address. A listener that the operator has chosen may be closed, and
 * only lend its settings. The default one has to be open to the address, or another one that gives the same rights.
 */
export const whyNoUsers = (settings: Settings, isChosen: boolean, address: string): string | undefined => {
  const named = listenerOfUsers(settings)
  if (named === undefined) return undefined
  const objection = objectionOf(named, address)
  if (objection !== undefined || isChosen) return objection
  const takesPassword = (one: ListenerSettings): boolean =>
    one.enabled && (!isOnlyLocal(one) || isLoopback(address)) && objectionOf(one, address) === undefined &&
    one.mountpoint === named.mountpoint &&
    authenticatorsOf(settings, one).join() === authenticatorsOf(settings, named).join()
  return settings.listeners.some(takesPassword) ? undefined : `the listener ${named.name} is closed to this address`
}
