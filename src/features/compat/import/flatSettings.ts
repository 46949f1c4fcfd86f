// Reads the settings files of the original emqttd and its successors into one list of dotted keys, for convertEmq.ts.
// Plain code without I/O. emq.conf already has dotted keys, EMQX 5 has nested ones (HOCON), and the first versions have
// Erlang terms. The text for notes has a value only if that cannot be a secret.
import { readTerms, type Term } from "../../../access/rules/ErlangTerms.ts"
import { shownAddress } from "../../../config/shownAddress.ts"
import type { ForeignLine } from "./Conversion.ts"
import type { Hocon } from "./emqx/parseHocon.ts"

/** An example of a key is "listener.tcp.external.max_clients". The last part of a list item's key is its number. */
export interface FlatSetting extends ForeignLine {
  readonly key: string
  readonly value: string
}

const mayBeSecret =
  /pass|pwd|secret|token|cookie|credential|header|license|key(?!file)|user|client(?!_?id_len|s)|pin\b|psk/i
const isMeasure = /^(?:true|false|on|off|infinity|\d+(?:\.\d+)?(?:[a-z]{1,2}|%)?)$/i
const isOpen =
  /(?:type|backend|mechanism|level|file|dir|bind|mountpoint|zone|strategy|action|match|verify|loaded_plugins)$/

export const flatSetting = (location: string, key: string, value: string): FlatSetting => {
  const isShown = !mayBeSecret.test(key) && (isMeasure.test(value) || isOpen.test(key))
  const shown = /\b(?:url|server)$/.test(key) ? shownAddress(value) : isShown ? value : undefined
  if (key === "") return { location, text: "a line without a key", key, value }
  return { location, text: shown === undefined ? key : `${key} = ${shown}`, key, value }
}

/** Reads emq.conf: lines of the form `key = value`, with an optional comment. Any other line gets the key "". */
export const flattenLines = (file: string, text: string): ReadonlyArray<FlatSetting> =>
  text.split("\n").flatMap((raw, index) => {
    const line = raw.trim()
    if (/^(?:[#%]|$)/.test(line)) return []
    const [, key = "", value = ""] = /^([\w.$-]+)\s*=(.*)$/.exec(line) ?? /^(include)\s(.*)$/.exec(line) ?? []
    return [flatSetting(`${file}:${index + 1}`, key, value.replace(/\s#.*$/, "").trim().replace(/^"(.*)"$/, "$1"))]
  })

/** Reads emqttd.config, which has `{name, Value}` for a setting and `{mqtt, 1883, [Option, ...]}` for a listener. */
export const flattenTerms = (file: string, text: string): ReadonlyArray<FlatSetting> => {
  const found: Array<FlatSetting> = []
  const push = (key: string, term: Term): void =>
    void found.push(flatSetting(`${file}:${term.line}`, key, textOf(term)))
  const visit = (term: Term, path: string): void => {
    if (term._tag === "List") return term.items.forEach((item) => visit(item, path))
    const isSubscription = /\.modules\.(?:subscription|autosub)$/.test(path)
    if (isSubscription && term._tag === "Atom") return push(path, term)
    if (term._tag !== "Tuple") return
    const [name, value, options] = term.items
    if (value === undefined) return
    if (isSubscription && name?._tag === "Text") {
      // `{"FILTER", QoS}` gets the keys that it has in later releases.
      const numbered = `${path}.${found.length}`
      push(`${numbered}.topic`, name)
      return push(`${numbered}.qos`, value)
    }
    if (name?._tag !== "Atom") return
    const key = path === "" ? name.name : `${path}.${name.name}`
    if (options !== undefined) {
      // This is a listener. Listeners have no names here, so a number tells them apart.
      const numbered = `${key}.${found.length}`
      push(numbered, value)
      visit(options, numbered)
    } else if (value._tag === "List" && value.items.some(({ _tag }) => _tag === "Tuple")) visit(value, key)
    else push(key, value)
  }
  for (const term of readTerms(text)) {
    if (term._tag === "Error") found.push(flatSetting(`${file}:${term.line}`, "", ""))
    else visit(term, "")
  }
  return found
}

/** Joins tuples with ":", because `{"127.0.0.1", 1883}` is an address with its port. */
const textOf = (term: Term): string => {
  switch (term._tag) {
    case "Atom":
      return term.name
    case "Text":
      return term.text
    case "Number":
      return String(term.value)
    case "Tuple":
      return term.items.map(textOf).join(":")
    case "List":
      return term.items.map(textOf).join(",")
    default:
      return term satisfies never
  }
}

/** Lists the values of EMQX 5 and later. `key` is that of the value, and "" for a whole file. */
export const flattenHocon = (value: Hocon, key = ""): ReadonlyArray<FlatSetting> => {
  if (value._tag === "Null") return []
  if (value._tag === "Text") return [flatSetting(value.location, key, value.text)]
  const parts = value._tag === "Table" ? [...value.entries] : [...value.items.entries()]
  return parts.flatMap(([name, part]) => flattenHocon(part, key === "" ? String(name) : `${key}.${name}`))
}
