// Decides whether a loopback address stands in for a login. Pure.
// The clients of a tunnel or a TCP proxy have such an address too. So by default it counts only on a broker that has no
// authentication.
import type { AuthenticatorType, ListenerSettings, Settings } from "./Settings.ts"

export const authenticatorsOf = (
  { authentication }: Settings,
  listener: ListenerSettings
): ReadonlyArray<AuthenticatorType> =>
  listener.authentication.length > 0 ? listener.authentication : authentication.links

export const allAuthenticators = ({ authentication, listeners }: Settings): ReadonlyArray<AuthenticatorType> =>
  [authentication.links, ...listeners.map((one) => one.authentication)].flat()

/**
 * Says whether anything on this node checks user names. If names are not checked, the access rules for a name apply to
 * every client that gives it. If names are checked, an unchecked client must not get the rights of a checked one.
 */
export const checksUserNames = (settings: Settings): boolean =>
  allAuthenticators(settings).some((type) => type !== "anonymous") ||
  settings.auth_scram.mechanisms.length > 0 ||
  settings.listeners.some(({ certificateAs, enabled }) => enabled && certificateAs.startsWith("user_name"))

/** True if a client gets in without a login because it has a loopback address. */
export const trustsLoopback = (settings: Settings): boolean =>
  settings.access.anonymous === "loopback" && allAuthenticators(settings).includes("anonymous")

/** For settings whose sources do not set `access.anonymous`. */
export const withDefaultAnonymous = (settings: Settings): Settings =>
  trustsLoopback(settings) && checksUserNames(settings)
    ? { ...settings, access: { ...settings.access, anonymous: "nowhere" } }
    : settings
