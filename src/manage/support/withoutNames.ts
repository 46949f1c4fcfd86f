// Hides texts that may name somebody, for diagnostics that people publish: client ids, users, addresses, hosts, topics.
// Plain functions.
// A text is hidden unless its field is known to have no names. So fields that others add later are hidden.
import type { Schema } from "effect"
import { authenticatorTypes } from "../../config/sections/authentication.ts"
import { isChoice } from "../../config/settingCodecs.ts"
import type { ListedSetting } from "./api.ts"

export const hidden = "(hidden)"

/** Fields whose texts come from the broker. `name` is that of a listener or a part. */
const openFields: ReadonlySet<string> = new Set([
  ...["version", "runtime", "state", "status", "name", "type", "kind", "restart", "reasons", "setting", "failure"],
  ...[
    "link",
    "level",
    "message",
    "limit",
    "clause",
    "code",
    "defect",
    "cause",
    "action",
    "supervisor",
    "actor",
    "program",
    "minority",
    "ownership"
  ]
])

/** Texts of the broker may still contain an address. */
const withoutAddresses = (text: string): string =>
  text
    .replace(/\b\d{1,3}(?:\.\d{1,3}){3}\b/g, "(address)")
    .replace(/(?:[0-9a-f]{1,4}:){2,7}[0-9a-f]{0,4}|::[0-9a-f]{1,4}\b/gi, "(address)")

export const withoutNames = (value: Schema.Json, field = ""): Schema.Json => {
  if (typeof value === "string") return openFields.has(field) ? withoutAddresses(value) : value === "" ? "" : hidden
  if (Array.isArray(value)) return value.map((one) => withoutNames(one, field))
  if (typeof value !== "object" || value === null) return value
  return Object.fromEntries(Object.entries(value).map(([key, below]) => [key, withoutNames(below, key)]))
}

const isWord = (text: string): boolean => isChoice(text) || authenticatorTypes.some((type) => type === text)

/** True for "10s", "16MiB", "30%", "never" and the fixed choices of a setting. */
const isOpenValue = (value: Schema.Json): boolean =>
  typeof value !== "string" || value === "" || isWord(value) || /^(?:[\d.]+ ?[a-zA-Z%]*|never|auto)$/.test(value) &&
    !/\d\.\d+\.\d/.test(value)

/** The broker does not know what the settings of a plugin mean, so each text there may be a secret. */
const mayBeOpen = (key: string, value: Schema.Json): boolean =>
  key.startsWith("plugin_settings.") ? typeof value === "boolean" || typeof value === "number" : isOpenValue(value)

/** Hides the text of a setting unless it is a default, a number, or one of a few known words. */
export const settingWithoutNames = ({ key, origin, value }: ListedSetting): ListedSetting => {
  const values = Array.isArray(value) ? value : [value]
  return {
    key,
    value: origin === "default" || values.every((one) => mayBeOpen(key, one)) ? value : hidden,
    // The directory of the file may contain the name of a user.
    origin: origin.replace(/^.*[/\\]/, "")
  }
}
