// Completes the tables of bridges before they are decoded: reads topics that are a text, recognises cloud services by
// their host names, and adds what these services need. Pure.
// It adds only keys that the user did not write.
import { dialAddress } from "../../../base/platform/outbound/dialAddress.ts"
import { tryOr } from "../../../base/std/errors.ts"
import { InputError } from "../../../base/std/InputError.ts"
import { isTree, mergeTrees, type Tree } from "../../../config/SettingsSource.ts"
import { type BridgePreset, presetNames, remoteLimits } from "./remoteLimits.ts"

const hostNames: ReadonlyArray<readonly [sign: RegExp, preset: BridgePreset]> = [
  [/\.iot(?:-fips)?\.[^.]+\.amazonaws\.com(?:\.cn)?$/i, "aws"],
  [/\.azure-devices\.(?:net|cn|us)$/i, "azure-iot-hub"],
  [/\.eventgrid\.azure\.(?:net|cn|us)$/i, "event-grid"],
  [/\.hivemq\.cloud$/i, "hivemq-cloud"]
]

/** The service to which a host name belongs. "" = any broker. */
export const presetOfHost = (host: string): BridgePreset => hostNames.find(([sign]) => sign.test(host))?.[1] ?? ""

/** The device, or device/module, in a user name such as "hub.example/plant-1/?api-version=2021-04-12". */
export const azureDevice = (userName: string): string | undefined =>
  /^[^/]+\/([^/?]+(?:\/[^/?]+)?)\/?(?:\?.*)?$/.exec(userName)?.[1]

/** The beginnings of the topics that Azure IoT Hub takes from a device or module, and of those that it sends there. */
export const azureTopics = (clientId: string): { readonly events: string; readonly commands: string } => {
  const device = `devices/${clientId.replace("/", "/modules/")}/`
  return {
    events: `${device}messages/events/`,
    commands: clientId.includes("/") ? device : `${device}messages/devicebound/`
  }
}

const azureUserName = (host: string, device: string): string => `${host}/${device}/?api-version=2021-04-12`

/** In the environment and in flags, topics are JSON. Any other text stays unchanged and is reported as an error. */
const readTopics = (topics: unknown): unknown => {
  if (typeof topics !== "string") return topics
  const read: unknown = tryOr(() => JSON.parse(topics), topics)
  return isTree(read) ? [read] : read
}

const textsOf = (list: unknown): ReadonlyArray<string> =>
  (typeof list === "string" ? list.split(",") : Array.isArray(list) ? list : [])
    .flatMap((one: unknown) => typeof one === "string" ? [one.trim()] : [])

const completed = (given: Tree): Tree => {
  const bridge = mergeTrees(given, {})
  if ("topics" in given) bridge["topics"] = readTopics(given["topics"])
  const addresses = textsOf(given["addresses"]).map(dialAddress).flatMap((one) => one instanceof InputError ? [] : one)
  const [first] = addresses
  if (first === undefined) return bridge
  const add = (key: string, value: unknown) => {
    if (!(key in given)) bridge[key] = value
  }
  add("peer", presetOfHost(first.host))
  const preset = presetNames.find((one) => one === bridge["peer"]) ?? ""
  if (preset === "") return bridge
  const { alpnOfPort443: alpn, speaksMqtt5 } = remoteLimits(preset)
  const hasCertificate = typeof given["certificate"] === "string" && given["certificate"] !== ""
  const protocol = hasCertificate ? alpn.withCertificate : alpn.withoutCertificate
  if (protocol !== "" && addresses.every(({ path, port }) => path === undefined && port === 443)) {
    add("alpn", [protocol])
  }
  if (!speaksMqtt5) add("protocol", "3.1.1")
  if (preset === "azure-iot-hub") {
    const { client_id: clientId, username } = given
    if (typeof clientId === "string" && clientId !== "") add("username", azureUserName(first.host, clientId))
    else if (typeof username === "string") add("client_id", azureDevice(username) ?? "")
  }
  return bridge
}

export const withBridgePresets = (tree: Tree): Tree => {
  const { bridges } = tree
  if (!isTree(bridges)) return tree
  const complete = Object.entries(bridges).map(([name, one]) => [name, isTree(one) ? completed(one) : one])
  return mergeTrees(tree, { bridges: Object.fromEntries(complete) })
}
