// Converts settings of the original emqttd, EMQ and EMQX for `emqttd import`, by the table in emqx/keys.ts. Plain code
// without I/O. An unknown line that may concern listeners, authentication or access rules closes them.
import { zoneTables } from "../../../config/sections/zone.ts"
import { nearest } from "../../../config/suggest.ts"
import type { Conversion, Gate } from "./Conversion.ts"
import { convertTopics } from "./convertTopics.ts"
import { convertAccess } from "./emqx/convertAccess.ts"
import { convertHttpAuth } from "./emqx/convertHttpAuth.ts"
import { type ConvertedListener, convertListeners, listenerKey } from "./emqx/convertListeners.ts"
import type { Installation } from "./emqx/Installation.ts"
import { brokerKeys, type Line, type Lines, reportUnsupported, splitKey } from "./emqx/keys.ts"
import type { FlatSetting } from "./flatSettings.ts"
import { type KeyRow, off, protecting, unsupported } from "./KeyTable.ts"

/** The defaults of EMQX, where those of emqttd differ. */
const defaults: ReadonlyArray<readonly [path: string, value: unknown]> = [
  ["connection.max_packet_size", "1MiB"],
  ["connection.max_client_id_length", 65_535],
  ["connection.connect_timeout", "15s"],
  ["session.persistent_expiry", "2h"],
  ["retain.max_payload", "1MiB"]
]

export const convertEmq = (given: ReadonlyArray<FlatSetting>, home: Installation, to: Conversion): Conversion => {
  const http = convertHttpAuth(to, withoutDisabled(given), home)
  const lines = convertTopics(http.rest, to).filter((line) => isOfRelease(to, line, home))
  const general = lines.filter(({ key }) => !listenerKey.test(key)).map((line) => ({ ...line, ...splitKey(line.key) }))
  for (const line of general) reportUnsupported(to, line, brokerKeys.find(line.name) ?? unknownRow(line))
  // A file with only modules is a part of other settings.
  if (given.length > 0 && given.every(({ key }) => key.startsWith("module."))) {
    convertValues(to, general, [], home)
    return to
  }
  if (home.release > 2) { for (const [path, value] of defaults) to.set(path, value) }
  const listeners = convertListeners(to, lines.filter(({ key }) => listenerKey.test(key)), general, home)
  convertValues(to, general, listeners, home)
  convertAccess(to, general, { listeners, home, http })
  return to
}

/** Leaves out the authenticators, hooks and plugins with `enable = false`. */
const withoutDisabled = (lines: ReadonlyArray<FlatSetting>): ReadonlyArray<FlatSetting> => {
  const itemOf = (key: string) =>
    /^(?:(?:listeners\.\w+\.[^.]+\.)?authentication|exhook\.servers|plugins\.states)\.(?:\d+\.)?/.exec(key)?.[0]
  const disabled = new Set(
    lines.filter(({ key, value }) => key === `${itemOf(key)}enable` && off.test(value)).map(({ key }) => itemOf(key))
  )
  return lines.filter(({ key }) => !disabled.has(itemOf(key)))
}

/** EMQX ignores the keys of other releases, so they must open nothing. */
const isOfRelease = (to: Conversion, line: FlatSetting, { isReleaseKnown, release }: Installation): boolean => {
  const foreign = release >= 5
    ? /^(?:(?:mqtt\.)?listener\.|zone\.|acl_file$)/
    : /^(?:listeners\.|zones\.|authorization\.sources)/
  if (!foreign.test(line.key)) return true
  const why = `EMQX ${release} has no such key`
  const gate = line.key.includes("listener") ? "listeners" : "authorization"
  if (isReleaseKnown) to.note(line, `${why}, and ignores it`)
  else to.close(gate, line, `${why}; keep the keys of one release`)
  return false
}

/** The words of keys that concern a gate, and the keys whose misspellings do so. A line without a key may be anything. */
const subjects: ReadonlyArray<readonly [gate: Gate, words: RegExp, keys: ReadonlyArray<string>]> = [
  ["listeners", /^$|listen|mount|cert|secur/i, ["listeners", "listener", "mountpoint"]],
  ["authentication", /auth(?!z|ori)|anonym|allow/i, ["authentication", "allow_anonymous"]],
  ["authorization", /auth(?!n|ent)|(?<![a-z])acl|deny|no_?match/i, ["authorization", "acl_file", "acl_nomatch"]]
]

const unknownRow = ({ name }: Line): KeyRow => {
  const [root = ""] = name.split(".")
  const gates = subjects.filter(([, words, keys]) => words.test(name) || nearest(root, keys) !== undefined).map((
    [gate]
  ) => gate)
  return gates.length === 0
    ? unsupported(name, "no equivalent")
    : protecting(gates, name, "the import does not understand this line; correct it or remove it")
}

/** The zone of ordinary clients gives the settings of the node. A listener of another zone gets a zone of its own. */
const convertValues = (
  to: Conversion,
  lines: Lines,
  listeners: ReadonlyArray<ConvertedListener>,
  { release }: Installation
): void => {
  const settings = lines.flatMap((line) => {
    const row = brokerKeys.find(line.name)
    return row?.read === undefined ? [] : [{ line, path: row.text, value: row.read(line.value) }]
  })
  const ofZone = (zone: string | undefined) => settings.filter(({ line }) => line.zone === zone)
  const unused = new Set(settings)
  const write = (prefix: string, setting: typeof settings[number]) => {
    const { line, path, value } = setting
    unused.delete(setting)
    to.setNearest(prefix + path, value, line)
    if (path === "session.max_awaiting_pubrel") {
      to.ifRefused(`${prefix}connection.receive_maximum`, value, line, "connection.receive_maximum has this value too")
    }
  }
  const usual = release >= 5 ? "default" : "external"
  for (const setting of [...ofZone(undefined), ...ofZone(usual)]) write("", setting)
  const replaced = ofZone(undefined).filter(({ path }) => ofZone(usual).some((other) => other.path === path))
  for (const { name, zone } of listeners.filter((listener) => listener.zone !== usual)) {
    for (const setting of [...replaced, ...ofZone(zone)].filter(({ path }) => path.replace(/\..*/, "") in zoneTables)) {
      to.set(`listeners.${name}.zone`, name)
      write(`zones.${name}.`, setting)
    }
  }
  for (const { line, path, value } of unused) {
    if (to.get(path) !== value) to.note(line, `no listener has this zone, or a zone cannot set ${path}`)
  }
}
