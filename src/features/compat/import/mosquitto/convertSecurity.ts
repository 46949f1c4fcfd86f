// Converts who may connect to each listener of Mosquitto, and which access rules apply. Plain code without I/O. No
// client gets a right that it did not have. A listener that would lose a protection is disabled.
import type { DynamicSecurity } from "../../../../access/dynamicSecurity/parseDynamicSecurity.ts"
import { InputError } from "../../../../base/std/InputError.ts"
import type { Conversion } from "../Conversion.ts"
import { isStorePlugin } from "./convertGeneral.ts"
import { convertGoAuth, isGoAuth } from "./convertGoAuth.ts"
import type { ConvertedListener } from "./convertListeners.ts"
import { isKept, masked, noteFor } from "./keys.ts"
import { type MosquittoLine, wordOf } from "./Options.ts"
import type { Machine, Plugin, Scope, Sections } from "./sectionsOf.ts"

/** A file or plugin that checks clients. emqttd cannot do the check of the kind "unknown". */
interface Check {
  readonly kind: "password_file" | "acl_file" | "dynamic_security" | "unknown"
  readonly path: string
  readonly line: MosquittoLine
  /** True if it refuses each client that it does not know, so no other check and no anonymous client gets a turn. */
  readonly isFinal?: true
}

/** The plugins that only read a file, with the option that names it. */
const filePlugins = [
  { name: /dynamic[_-]security[^/\\]*$/, kind: "dynamic_security", option: "config_file" },
  { name: /mosquitto_password_file[^/\\]*$/, kind: "password_file", option: "password_file" },
  { name: /mosquitto_acl_file[^/\\]*$/, kind: "acl_file", option: "acl_file" }
] as const

/** Returns undefined for a plugin that is known to check no clients. */
const convertPlugin = (to: Conversion, plugin: Plugin, machine: Machine): Check | undefined => {
  const { line, options, path } = plugin
  if (isGoAuth(path)) {
    const users = convertGoAuth(to, plugin)
    return users
      ? { kind: "password_file", path: users.value, line: users, isFinal: true }
      : { kind: "unknown", path, line }
  }
  const known = filePlugins.find(({ name }) => name.test(path))
  const file = known && options.get(known.option)
  for (const other of options.values()) if (other !== file) to.note(masked(other), "no equivalent")
  const unknown = (why: string, at = line): Check => {
    to.note(at, why)
    return { kind: "unknown", path, line }
  }
  if (isStorePlugin(path)) {
    to.note(line, "emqttd begins with an empty store of its own; see emqttd copy retained")
    return undefined
  }
  if (known === undefined) return unknown("emqttd cannot load plugins of Mosquitto. See authentication.links.")
  if (file === undefined) return unknown(`plugin_opt_${known.option} is missing`)
  if (known.kind === "dynamic_security") {
    const security = machine.dynamicSecurity.get(file.value) ?? new InputError("the file was not read")
    if (security instanceof InputError) return unknown(security.reason, file)
    if (security.errors.length > 0) return unknown(security.errors.slice(0, 10).join("; "), file)
    for (const change of changesOf(security)) to.note(file, change)
  }
  return { kind: known.kind, path: file.value, line: file }
}

const changesOf = ({ defaults, hasPlaceholders, roles, warnings }: DynamicSecurity): ReadonlyArray<string> => [
  "emqttd reads this file but takes no commands of mosquitto_ctrl: change the file, then run emqttd ctl reload",
  ...(hasPlaceholders
    ? ["%u and %c stand for user name and client id, as in Mosquitto 2.1; 2.0 takes them as text"]
    : []),
  ...(!defaults.unsubscribe ||
      roles.some(({ acls }) =>
        [...acls].some(([type, rules]) => type.startsWith("unsubscribe") && rules.some(({ allow }) => !allow))
      )
    ? ["every client may unsubscribe, whatever unsubscribeLiteral, unsubscribePattern and the default access say"]
    : []),
  ...warnings
]

interface Door {
  readonly listener: ConvertedListener
  /** The checks of passwords and of topics, each in the order in which Mosquitto asks them. */
  readonly users: ReadonlyArray<Check>
  readonly rules: ReadonlyArray<Check>
  /** The value of authentication.links. Empty if no client may connect. */
  readonly links: ReadonlyArray<string>
  readonly lost: MosquittoLine | undefined
}

export const convertSecurity = (
  to: Conversion,
  { general, plugins }: Sections,
  listeners: ReadonlyArray<ConvertedListener>,
  machine: Machine
): void => {
  const used = new Set([...plugins, ...listeners.flatMap((listener) => listener.plugins)])
  const ofPlugin = new Map([...used].map((plugin) => [plugin, convertPlugin(to, plugin, machine)]))
  const checksOf = ({ options, plugins: own }: Scope): ReadonlyArray<Check> => [
    ...own.flatMap((plugin) => ofPlugin.get(plugin) ?? []),
    ...(["password_file", "acl_file"] as const).flatMap((kind) => {
      const line = options.last(kind)
      return line === undefined ? [] : [{ kind, path: line.value, line }]
    })
  ]
  const common = checksOf(general)
  const admitsAnonymous = general.options.flag("allow_anonymous", false)
  const doors = listeners.map((listener) =>
    doorOf(to, listener, [...common, ...checksOf(listener)], { general, admitsAnonymous })
  )
  const open: Array<Door> = []
  for (const door of doors) {
    const { head, name } = door.listener
    const refusal = refusalOf(door, open)
    if (refusal === undefined) open.push(door)
    else to.close(`listeners.${name}`, head ?? to.absent("listener"), refusal)
  }
  writeAuthentication(to, open)
  writeRules(to, open, doors)
  const retainSource = general.options.peek("check_retain_source") ?? to.absent("check_retain_source")
  if (general.options.flag("check_retain_source", true) !== false && open.some(({ rules }) => rules.length > 0)) {
    to.note(...noteFor({ ...retainSource, option: "check_retain_source" }))
  }
}

const doorOf = (
  to: Conversion,
  listener: ConvertedListener,
  checks: ReadonlyArray<Check>,
  { admitsAnonymous, general }: { readonly general: Scope; readonly admitsAnonymous: boolean | undefined }
): Door => {
  const { head, isCertified, options } = listener
  const users = isCertified ? [] : checks.filter(({ kind }) => kind === "password_file" || kind === "dynamic_security")
  const rules = checks.filter(({ kind }) => kind === "acl_file" || kind === "dynamic_security")
  const [own, older] = [options.flag("listener_allow_anonymous", false), options.flag("allow_anonymous", false)]
  const final = users.find(({ isFinal }) => isFinal)
  const wantsAnonymous = !isCertified && (own ?? older ?? admitsAnonymous ?? head === undefined)
  if (wantsAnonymous && final !== undefined) to.note(final.line, "as with this plugin, anonymous clients are refused")
  const isOpen = wantsAnonymous && final === undefined
  const links = isCertified ? ["certificate"] : [...users.map(({ kind }) => kind), ...(isOpen ? ["anonymous"] : [])]
  const asClientId = options.peek("use_username_as_clientid")
  const mountPoint = rules.length === 0 ? undefined : options.peek("mount_point")
  if (mountPoint !== undefined) {
    to.note(mountPoint, "the access rules of Mosquitto see topics with this prefix, and those of emqttd without it")
  }
  const lost = checks.find(({ kind }) => kind === "unknown")?.line ?? listener.lost ??
    general.options.lostProtection ?? (users.length > 1 ? final?.line : undefined) ??
    // Access rules with %c rely on this option, because without it a client chooses its id.
    (rules.length === 0 || isKept("use_username_as_clientid", wordOf(asClientId) ?? "0") ? undefined : asClientId) ??
    (mountPoint === undefined ? undefined : rules[0]?.line)
  return { listener, users, rules, links, lost }
}

const pathsOf = (checks: ReadonlyArray<Check>): string => checks.map(({ path }) => path).join(" and ")

/** Returns why the listener cannot be open beside those that are. */
const refusalOf = ({ links, lost, rules, users }: Door, open: ReadonlyArray<Door>): string | undefined => {
  if (lost !== undefined) return `it would lack the protection of ${lost.option} in ${lost.location}`
  if (links.length === 0) return "no client may connect to it"
  const inUse = [...open.flatMap((door) => door.users), ...users]
  for (const check of users) {
    const first = inUse.find(({ kind }) => kind === check.kind) ?? check
    if (first.path !== check.path) return `emqttd has one such file of users, and uses ${first.path}, not ${check.path}`
  }
  const others = open.find((door) => door.rules.length > 0)?.rules ?? rules
  return rules.length === 0 || pathsOf(rules) === pathsOf(others)
    ? undefined
    : `emqttd has the same access rules for all listeners, and uses ${pathsOf(others)}, not ${pathsOf(rules)}`
}

const writeAuthentication = (to: Conversion, open: ReadonlyArray<Door>): void => {
  for (const { kind, line, path } of open.flatMap(({ users }) => users)) to.set(`auth_${kind}.path`, path, line)
  const common = [...new Set(open[0]?.links ?? ["anonymous"])]
  to.set("authentication.links", common, open[0]?.users[0]?.line)
  for (const { links, listener } of open) {
    const own = [...new Set(links)]
    if (own.join() !== common.join()) to.set(`listeners.${listener.name}.authentication`, own)
  }
  const anonymous = open.find(({ links }) => links.includes("anonymous"))
  to.set("access.anonymous", anonymous === undefined ? "nowhere" : anonymous.listener.head ? "anywhere" : "loopback")
  const verified = open.filter(({ listener }) => listener.isCertified).map(({ listener }) => listener.name)
  if (verified.length > 0) to.set("auth_certificate.listeners", verified)
}

const writeRules = (to: Conversion, open: ReadonlyArray<Door>, all: ReadonlyArray<Door>): void => {
  // If all listeners are disabled, their access rules are there for the operator who enables one.
  const rules = (open.length === 0 ? all : open).find((door) => door.rules.length > 0)?.rules ?? []
  // Without access rules, Mosquitto allows everything.
  const sources = rules.map(({ kind, path }) => ({ type: kind === "acl_file" ? "mosquitto" : kind, path }))
  to.set("authorization.sources", sources, rules[0]?.line)
  const [first, second] = rules
  if (first === undefined) return
  if (second !== undefined) {
    to.note(second.line, `it does not add to what the clients of ${first.path} may subscribe to and receive`)
  }
  const checksNames = open.some(({ links }) => links.some((link) => link !== "anonymous"))
  for (const { links, listener: { head = first.line, name }, rules: own } of open) {
    if (own.length === 0) to.note(head, `the access rules of ${pathsOf(rules)} now apply to listeners.${name} too`)
    if (checksNames && links.join() === "anonymous") {
      to.note(head, `nothing checks user names on listeners.${name}, so its clients have the rights of anonymous ones`)
    }
  }
}
