// Converts the MQTT connectors of EMQX, with their actions and sources, to bridges. Plain code without I/O.
// In EMQX only message rules see these messages, while a bridge carries topics. So a rule publishes for the remote
// broker below "$outgoing/ACTION/", and the messages of the remote broker arrive below "$incoming/SOURCE/". An access
// rule denies both to clients.
import { parseSharedFilter } from "../../../../mqtt/Topic.ts"
import type { Conversion } from "../Conversion.ts"
import { type Action, filterOfTemplate, tlsFilesOf } from "./Action.ts"
import type { Section } from "./Section.ts"

/** The SQL for the topic that an incoming message has at the remote broker. */
export const remoteTopic = String.raw`regex_replace(topic, '^[$]incoming/[^/]*/', '')`

const denial = { type: "inline", rules: [`{deny, all, pubsub, ["$outgoing/#", "$incoming/#"]}.`] }

interface Bridge {
  readonly name: string
  readonly topics: Array<{ readonly direction?: "in"; readonly local_prefix: string } & Record<string, unknown>>
}

const qosOf = (parameters: Section): number => {
  const qos = parameters.get("qos") ?? "1"
  return /^[012]$/.test(qos) ? Number(qos) : 2
}

export class MqttBridges {
  readonly #to: Conversion
  /**
   * The bridges of each connector, by its key. A message rule can name only a whole bridge, so each source needs its
   * own.
   */
  readonly #bridges = new Map<string, Array<Bridge>>()
  readonly #prefixes = new Map<Action, string>()
  readonly #names = new Map<Action, string>()
  readonly #stopped = new Set<Bridge>()

  constructor(to: Conversion) {
    this.#to = to
  }

  /**
   * Returns the prefix under which a message rule publishes for the remote broker. `topic` is the template of the topic
   * at the remote broker.
   */
  outgoing(action: Action, topic: string): string {
    const known = this.#prefixes.get(action)
    if (known !== undefined) return known
    const prefix = `$outgoing/${this.#to.tableName("outgoing", action.name)}/`
    this.#prefixes.set(action, prefix)
    const bridge = this.#bridges.get(action.connector.text)?.find((one) => !this.#stopped.has(one)) ??
      this.#open(action.connector, action.connector.name)
    this.#add(bridge, action, { filter: filterOfTemplate(topic), qos: qosOf(action.parameters), local_prefix: prefix })
    this.#to.note(action.own, `a bridge sends what is published below ${prefix}, which is denied to clients`)
    return prefix
  }

  /** Returns the name of the bridge that brings the messages of the source. */
  incoming(source: Action): string {
    const known = this.#names.get(source)
    if (known !== undefined) return known
    const { connector, name, own, parameters } = source
    const others = this.#bridges.get(connector.text) ?? []
    // A disabled source must not subscribe, so it gets a bridge of its own that does not start.
    const isOn = own.isOn("enable", true)
    const bridge = others.find(({ topics }) => isOn && topics.every(({ direction }) => direction !== "in")) ??
      this.#open(connector, others.length === 0 ? connector.name : `${connector.name}-${name}`)
    this.#names.set(source, bridge.name)
    if (!isOn) {
      this.#stopped.add(bridge)
      this.#to.set(`bridges.${bridge.name}.start`, "manual")
    }
    const written = parameters.get("topic") ?? ""
    const filter = parseSharedFilter(written)?.filter ?? written
    if (filter !== written) this.#to.note(parameters.at("topic"), `the bridge subscribes to ${filter}, without a group`)
    const prefix = `$incoming/${this.#to.tableName("incoming", name)}/`
    this.#add(bridge, source, { filter, direction: "in", qos: qosOf(parameters), local_prefix: prefix })
    if (connector.get("proto_ver") === "v5" && !parameters.isOn("no_local", false)) {
      this.#to.note(own, "with MQTT 5, messages that went from here to the remote broker do not come back")
    }
    this.#to.note(own, `its messages are published below ${prefix}, which is denied to clients`)
    return bridge.name
  }

  #add({ name, topics }: Bridge, { own }: Action, topic: Bridge["topics"][number]): void {
    this.#to.source(`bridges.${name}.topics.${topics.push(topic) - 1}`, own)
    this.#to.set(`bridges.${name}.topics`, [...topics])
  }

  #open(connector: Section, wanted: string): Bridge {
    const to = this.#to
    if (this.#bridges.size === 0) {
      to.set("authorization.sources", [denial, to.get("authorization.sources") ?? { type: "default" }].flat())
    }
    const others = this.#bridges.get(connector.text) ?? []
    const bridge = { name: to.tableName("bridges", wanted), topics: [] }
    this.#bridges.set(connector.text, [...others, bridge])
    const set = (key: string, value: unknown, from = connector): void => {
      if (value !== undefined && value !== "") to.set(`bridges.${bridge.name}.${key}`, value, from)
    }
    to.set(`bridges.${bridge.name}`, {}, connector)
    const [, scheme, host = ""] = /^(?:(\w+):\/\/)?(.*)$/s.exec(connector.get("server") ?? "") ?? []
    const isSecure = connector.isOn("ssl.enable", false) || scheme === "mqtts"
    // EMQX uses port 1883 with TLS too.
    set(
      "addresses",
      [`${isSecure ? "mqtts" : "mqtt"}://${host}${/:\d+$/.test(host) ? "" : ":1883"}`],
      connector.at("server")
    )
    if (isSecure) convertTls(to, connector, set)
    else connector.at("ssl").skip()
    const version = connector.get("proto_ver")
    const hasBridgeBit = connector.isOn("bridge_mode", false)
    set("protocol", version === "v5" ? "5" : "3.1.1")
    if (version === "v5") set("session_expiry", "0s")
    else if (!hasBridgeBit) set("bridge_bit", false)
    if (version === "v3") to.note(connector.at("proto_ver"), "a bridge cannot use MQTT 3.1, so it uses 3.1.1")
    convertLogin(to, connector, others.length, set)
    set("clean_start", connector.isOn("clean_start", true))
    set("keep_alive", durationOf(connector.get("keepalive") ?? "160s"), connector.at("keepalive"))
    set("connect_timeout", durationOf(connector.get("connect_timeout") ?? ""), connector.at("connect_timeout"))
    to.ifRefused(`bridges.${bridge.name}.keep_alive`, "1m", connector.at("keepalive"), "the bridge uses one minute")
    if (!connector.isOn("enable", true)) set("start", "manual")
    return bridge
  }
}

type SetKey = (key: string, value: unknown, from?: Section) => void

const durationOf = (text: string): string => /^\d+$/.test(text) ? `${text}s` : text.toLowerCase()

const convertTls = (to: Conversion, connector: Section, set: SetKey): void => {
  for (const [key, path] of Object.entries(tlsFilesOf(connector))) set(key, path, connector.at("ssl"))
  const serverName = connector.get("ssl.server_name_indication")
  if (serverName !== "disable") set("server_name", serverName)
  if (connector.get("ssl.verify") === "verify_peer") return
  to.note(connector.at("ssl.verify"), "a bridge always checks the remote certificate; see ca and verify_name")
}

/** `index` counts the bridges of the connector from 0. */
const convertLogin = (to: Conversion, connector: Section, index: number, set: SetKey): void => {
  const ids = connector.at("static_clientids").parts.flatMap((entry) => entry.at("ids").parts)
  const id = ids[index]
  connector.at("static_clientids").skip()
  set("username", id?.get("username") ?? connector.get("username"))
  set("password", id?.get("password") ?? connector.get("password"))
  for (const key of ["username", "password"]) connector.at(key).skip()
  const [fixed, prefix = ""] = [id?.value ?? id?.get("clientid"), connector.get("clientid_prefix")]
  set("client_id", fixed ?? (prefix === "" ? "" : `${prefix}${connector.name}${index === 0 ? "" : index + 1}`))
  if (fixed !== undefined && ids.length === 1) return
  to.note(
    connector,
    `a bridge has one connection, with ${fixed === undefined ? "a new" : "one"} client id; see client_id`
  )
}
