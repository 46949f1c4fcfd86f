// Checks that the settings of a channel fit its type and each other. Pure.
// A setting that a type would not use is an error, so a login or a CA is never ignored.
import { Redacted } from "effect"
import { namesFile } from "../../../config/Secret.ts"
import { isAddressOf, quotedList } from "../../../config/settingCodecs.ts"
import type { Settings } from "../../../config/Settings.ts"
import type { CrossError } from "../../../config/SettingsDeclaration.ts"
import { type Tree, valueAt } from "../../../config/SettingsSource.ts"
import { validateTopicName } from "../../../mqtt/Topic.ts"
import { bodyError, bodyHas } from "./bodyTemplate.ts"
import { channelForms, type ChannelSettings, typeFields, typesWith } from "./channels.ts"

type Found = ReadonlyArray<readonly [key: string, message: string]>

const isSet = (value: unknown): boolean =>
  Redacted.isRedacted(value) ? Redacted.value(value) !== "" : Array.isArray(value) ? value.length > 0 : value !== ""

const keyErrors = (channel: ChannelSettings): Found =>
  Object.entries(typeFields).flatMap(([property, { default: usual, key }]): Found => {
    const value = valueAt(channel, [property])
    if (value === usual || !isSet(value)) {
      return key in channelForms[channel.type].needed ? [[key, `missing: the type "${channel.type}" needs it`]] : []
    }
    const types = typesWith(key)
    return types.includes(channel.type) ? [] : [[key, `only for the type ${quotedList(types, "or")}`]]
  })

const bodyErrors = (channel: ChannelSettings): Found => {
  const error = channel.body === "" ? undefined : bodyError(channel.body)
  if (error !== undefined) return [["body", error]]
  return (["token", "password"] as const).filter((key) => bodyHas(channel.body, key) && !isSet(channel[key]))
    .map((key) => [key, "missing: the body has a placeholder for it"])
}

const loginErrors = ({ body, headers, password, token, username }: ChannelSettings): Found => {
  if (isSet(username) !== isSet(password) && !bodyHas(body, "password")) {
    return [[isSet(username) ? "password" : "username", "missing: a login needs username and password"]]
  }
  const hasHeader = headers.some((one) => /^\s*authorization\s*:/i.test(Redacted.value(one)))
  return [isSet(token) && !bodyHas(body, "token"), isSet(username), hasHeader].filter(Boolean).length > 1
    ? [[hasHeader ? "headers" : "token", "use only one of token, username and the header Authorization"]]
    : []
}

/** `url` is the address itself, also if a file has it. */
export const channelUrlErrors = ({ ca, serverName, startTls, type }: ChannelSettings, url: string): Found => {
  const schemes = type === "email" ? ["smtp", "smtps"] : ["https", "http"]
  if (!isAddressOf(schemes, url)) {
    return [["url", `expected an address that begins with ${quotedList(schemes.map((one) => `${one}://`), "or")}`]]
  }
  const { pathname, protocol, search } = new URL(url)
  if (type === "email" && pathname.length + search.length > Number(pathname === "/")) {
    return [["url", `expected only a host and a port, as in "smtp://mail.example.org:587"`]]
  }
  if (type === "ntfy" && !/\/[\w-]{1,64}$/.test(pathname)) {
    return [["url", `expected an address that ends with the topic, as in "https://ntfy.sh/TOPIC"`]]
  }
  const isPlain = protocol === "http:" || (protocol === "smtp:" && !startTls)
  if (isPlain && serverName !== "") return [["server_name", "this connection has no TLS, so it has no certificate"]]
  return isPlain && ca !== "" ? [["ca", "this connection has no TLS, so no CA would protect it"]] : []
}

const errorsOf = (channel: ChannelSettings): Found => {
  const { topic, type, url } = channel
  const ofKeys = keyErrors(channel)
  if (ofKeys.length > 0) return ofKeys
  if (type === "mqtt") {
    return validateTopicName(topic) ? [] : [["topic", "expected a topic without + and #"]]
  }
  return [
    ...bodyErrors(channel),
    ...loginErrors(channel),
    ...(url === "" || namesFile(url) ? [] : channelUrlErrors(channel, url))
  ]
}

/** Leaves out the channels whose type is missing or invalid. */
export const channelErrors = ({ channels }: Settings, tree: Tree): ReadonlyArray<CrossError> =>
  channels.flatMap((channel) => {
    const table = ["channels", channel.name]
    if (!/^[\w-]{1,64}$/.test(channel.name)) {
      return { paths: [table], message: "a channel's name has 1 to 64 letters a-z, digits, - and _" }
    }
    if (valueAt(tree, [...table, "type"]) === undefined) return []
    return errorsOf(channel).map(([key, message]) => ({ paths: [[...table, key], table], message }))
  })
