// Finds the change of settings that makes the broker use the users or the access rules of its store, and says who gets
// in after it. Pure. The page, `emqttd ctl` and `emqttd init` show these sentences.
// A plan removes no authenticator and no source of access rules.
import { isLoopback } from "../../base/platform/addresses.ts"
import { authenticatorsOf, checksUserNames } from "../../config/anonymousAccess.ts"
import { isTlsType } from "../../config/listenerTypes.ts"
import { readSources, writeSource } from "../../config/sections/authorization.ts"
import type { AnonymousAccess, ListenerSettings, Settings } from "../../config/Settings.ts"
import type { StoredValues } from "../../config/stored/Revision.ts"

export interface Plan {
  /** New values by their keys. It is empty if the broker uses the users or access rules already. */
  readonly set: Readonly<Record<string, ReadonlyArray<string | ReturnType<typeof writeSource>>>>
  readonly consequences: ReadonlyArray<string>
  /** The further consequences on a broker that runs. */
  readonly forConnected: ReadonlyArray<string>
}

const nothingToDo: Plan = { set: {}, consequences: [], forConnected: [] }

const listed = (names: Iterable<string>): string => new Intl.ListFormat("en-GB").format(names)

const listenersNamed = (listeners: ReadonlyArray<ListenerSettings>): string =>
  `the ${listeners.length === 1 ? "listener" : "listeners"} ${listed(listeners.map(({ name }) => name))}`

const withoutName: { readonly [Access in AnonymousAccess]: string } = {
  loopback:
    "Clients without a user name get in only from the broker's own machine, or through a tunnel that ends there.",
  anywhere: `Clients without a user name still get in from everywhere, because access.anonymous is "anywhere".`,
  nowhere:
    "Clients without a user name are refused, also on the broker's machine. There, emqttd pub and sub need no password."
}

export const namesShown = 5

export interface StoredUsers {
  readonly total: number
  /** At least the first `namesShown` names. */
  readonly names: ReadonlyArray<string>
}

const usersNamed = ({ names, total }: StoredUsers): string => {
  if (total === 0) return "The users that you add"
  const quoted = names.slice(0, namesShown).map((name) =>
    JSON.stringify(name.length > 60 ? `${name.slice(0, 60)}…` : name)
  )
  const more = total > namesShown ? [`${total - namesShown} more`] : []
  return `${total === 1 ? "The user" : "The users"} ${listed([...quoted, ...more])}`
}

/** `isAnonymousSet` says whether a source of the settings has `access.anonymous`. */
export const planForUsers = (settings: Settings, users: StoredUsers, isAnonymousSet: boolean): Plan => {
  const open = settings.listeners.filter(({ enabled }) => enabled)
  const common = open.filter(({ authentication }) => authentication.length === 0)
  // A listener with authenticators of its own keeps them, unless users could log in nowhere else.
  const changesOwnLists = common.length === 0 && open.length > 0
  const changed = changesOwnLists ? open : common
  const chains = changesOwnLists
    ? open.map(({ authentication, name }) => [`listeners.${name}.authentication`, authentication] as const)
    : [["authentication.links", settings.authentication.links] as const]
  const inUse = [...chains.map(([, chain]) => chain), ...open.map((listener) => authenticatorsOf(settings, listener))]
  if (inUse.flat().includes("users")) return nothingToDo

  const remote = changed.filter(({ address }) => !isLoopback(address))
  const unencrypted = remote.filter(({ type }) => !isTlsType(type))
  const unchanged = open.filter((listener) => !changed.includes(listener))
  const former = new Set(chains.flatMap(([, chain]) => chain))
  const hadAnonymous = former.delete("anonymous")
  const anonymous = isAnonymousSet ? settings.access.anonymous : "nowhere"
  const from = remote.length === 0 ? "the broker's own machine" : `every machine that reaches ${listenersNamed(remote)}`
  const consequences = [
    `${usersNamed(users)} can log in with a password from ${from}.`,
    settings.http.enabled && changed.some(({ name }) => name === settings.http.usersOf) &&
    "The same password lets a user publish and receive over the HTTP API.",
    hadAnonymous && withoutName[anonymous],
    former.size === 0
      ? "Clients with another user name or a wrong password are refused."
      : `Other clients are still checked by ${
        listed(former)
      }. A name that the store has needs the password of the store.`,
    unchanged.length > 0 &&
    `These users cannot log in on ${listenersNamed(unchanged)}, which has other authenticators.`,
    unencrypted.length > 0 && `Passwords cross the network unencrypted on ${listenersNamed(unencrypted)}.`
  ]
  return {
    set: Object.fromEntries(chains.map(([key, chain]) => [key, ["users", ...chain]])),
    consequences: consequences.filter((line) => line !== false),
    forConnected: hadAnonymous && former.size === 0 && settings.authentication.whenRevoked === "disconnect"
      ? ["Connected clients whose user name nobody has checked are disconnected, and have to log in."]
      : []
  }
}

export interface StoredRules {
  readonly total: number
  /** The stored settings that are in effect. */
  readonly stored: StoredValues
}

const sourcesKey = "authorization.sources"

export const planForAccessRules = (settings: Settings, { stored, total }: StoredRules): Plan => {
  const { noMatch, whenRevoked } = settings.authorization
  // The settings have resolved the paths of a stored list, but a change has to repeat them as they were written.
  const sources = readSources(stored.get(sourcesKey)) ?? settings.authorization.sources
  // The default rules would decide about $SYS before the stored ones.
  if (sources.find(({ type }) => type === "built_in" || type === "default")?.type === "built_in") return nothingToDo
  const others = sources.filter(({ type }) => type !== "built_in")
  const isLast = others.every(({ type }) => type === "default")
  const allowsTheRest = isLast && noMatch === "allow"
  const consequences = [
    `The broker asks ${
      total === 1 ? "the access rule" : `the ${total} access rules`
    } of its store first, for all clients except superusers.`,
    allowsTheRest
      ? "If no rule matches, a client may publish and subscribe as before. To forbid that, add a last rule that denies all topics."
      : isLast
      ? "If no rule matches, the request is denied, as before."
      : `If no rule matches, the other sources decide as before: ${listed(others.map(({ type }) => type))}.`,
    !checksUserNames(settings) &&
    "No password is checked, so a rule for a user applies to everybody who gives that name."
  ]
  return {
    set: { [sourcesKey]: [{ type: "built_in" }, ...others.map(writeSource)] },
    consequences: consequences.filter((line) => line !== false),
    forConnected: [
      whenRevoked === "disconnect"
        ? "Connected clients are disconnected if these rules deny one of their subscriptions."
        : "Connected clients keep their subscriptions, but get no messages that these rules deny."
    ]
  }
}
