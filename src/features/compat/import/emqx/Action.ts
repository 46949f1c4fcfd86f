// The actions and sources of EMQX, each with its connector. The older `bridges` have all three in one table. Plain code
// without I/O.
import type { Section } from "./Section.ts"

export interface Action {
  /** Such as "mqtt" or "http". */
  readonly type: string
  readonly name: string
  /** The table of the action or source. */
  readonly own: Section
  readonly connector: Section
  /** The topic, statement or body. */
  readonly parameters: Section
  /** An action with this table or filter, and a source with this table, work without a message rule. */
  readonly local: Section
}

export interface ConvertedSink {
  /** The keys of `[sinks.<name>]`. */
  readonly settings: Record<string, unknown>
  readonly template: string
  /** The ways in which the sink behaves differently. */
  readonly changes: ReadonlyArray<string>
}

const newerTypes = new Map([["webhook", "http"], ["kafka", "kafka_producer"]])

const typeOf = (type: string): string => newerTypes.get(type) ?? type

/** The older name of the table is `kafka`. */
const kafkaParameters = (own: Section): Section | undefined =>
  [own.at("kafka"), own.at("parameters")].find(({ exists }) => exists)

/** The name by which a message rule refers to an action or a source, such as "mqtt:cloud". */
export const referenceOf = (type: string, name: string): string => `${typeOf(type)}:${name}`

export const isEnabled = ({ connector, own }: Action): boolean =>
  [own, connector].map((section) => section.isOn("enable", true)).every(Boolean)

const tablesOf = (root: Section, key: string) =>
  root.at(key).parts.flatMap((ofType) =>
    ofType.parts.map((own) => ({ type: typeOf(ofType.name), name: own.name, own }))
  )

/** Returns them by `referenceOf`. */
export const actionsOf = (root: Section, kind: "actions" | "sources"): ReadonlyMap<string, Action> => {
  const connectors = new Map(tablesOf(root, "connectors").map(({ name, own, type }) => [referenceOf(type, name), own]))
  const older = tablesOf(root, "bridges").flatMap(({ name, own, type }): ReadonlyArray<Action> => {
    if (type !== "mqtt") {
      const parameters = /_(?:producer|consumer)$/.test(type) ? kafkaParameters(own) ?? own : own
      return (kind === "sources") === (type === "kafka_consumer")
        ? [{ type, name, own, connector: own, parameters, local: own.at("local_topic") }]
        : []
    }
    const half = own.at(kind === "actions" ? "egress" : "ingress")
    const local = half.at(kind === "actions" ? "local.topic" : "local")
    return half.exists ? [{ type, name, own: half, connector: own, parameters: half.at("remote"), local }] : []
  })
  const newer = tablesOf(root, kind).map(({ name, own, type }): Action => {
    const connector = connectors.get(referenceOf(type, own.get("connector") ?? "")) ?? own.at("connector.settings")
    const locals = kind === "sources" ? ["parameters.local"] : ["local_topic", "parameters.local.topic"]
    const local = locals.map((key) => own.at(key)).find(({ exists }) => exists) ?? own.at("local_topic")
    return { type, name, own, connector, parameters: kafkaParameters(own) ?? own.at("parameters"), local }
  })
  return new Map([...older, ...newer].map((one) => [referenceOf(one.type, one.name), one]))
}

/** Returns the files of TLS under the keys that bridges and sinks have for them. */
export const tlsFilesOf = (connector: Section): Record<string, string> =>
  Object.fromEntries(
    Object.entries({ ca: "cacertfile", certificate: "certfile", key: "keyfile" }).flatMap(([ours, theirs]) => {
      const path = connector.get(`ssl.${theirs}`) ?? ""
      return path === "" ? [] : [[ours, path]]
    })
  )

/** Returns the narrowest filter that matches every topic of this template. */
export const filterOfTemplate = (topic: string): string => {
  const start = topic.indexOf("${")
  return start === -1 ? topic : `${topic.slice(0, topic.lastIndexOf("/", start) + 1)}#`
}

/** Says how emqttd fills the template of a payload differently. Undefined: it gives the same text. */
export const payloadChange = (template: string): string | undefined => {
  if (template.includes("${$}")) return "${$} does not stand for a dollar sign here"
  if (!/^\s*[[{]/.test(template)) return undefined
  const outsideOfQuotes = template.replace(/"(?:[^"\\]|\\.)*"/g, "")
  return outsideOfQuotes.includes("${")
    ? "the template is JSON, so a value that is a text now gets quotes. For JSON within a text, select json_decode(…)"
    : undefined
}
