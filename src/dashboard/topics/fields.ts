// Names the fields of a payload as the broker's charts do, and finds their values.
import { tryOr } from "../../base/std/errors.ts"
import { keysOf } from "../../manage/streams/fieldTable.ts"
import { valueAt } from "../../mqtt/sparkplug/decodeSparkplug.ts"
import { sparkplugTopic } from "../../mqtt/sparkplug/sparkplugTopic.ts"
import type { Content } from "../format/payload.ts"
import type { ChartedField } from "./address.ts"

const isSparkplug = (topic: string): boolean => sparkplugTopic(topic) !== undefined

export const fieldAt = (topic: string, path: ReadonlyArray<string>): ChartedField => ({
  topic,
  field: isSparkplug(topic)
    ? path.join("/")
    : path.map((key) => `/${key.replaceAll("~", "~0").replaceAll("/", "~1")}`).join("")
})

export const nameOf = ({ field, topic }: ChartedField): string => isSparkplug(topic) ? field : keysOf(field).join(".")

export const pathOf = ({ field, topic }: ChartedField): ReadonlyArray<string> =>
  isSparkplug(topic) ? [field] : field === "" ? [] : keysOf(field)

const partOf = (value: unknown, key: string): unknown =>
  typeof value === "object" && value !== null && Object.hasOwn(value, key) ? Reflect.get(value, key) : undefined

/** Returns undefined if the payload has no such field. */
export const valueIn = (content: Content, field: string): unknown => {
  if (content.kind === "sparkplug") return valueAt(content.value, field)
  if (content.kind === "json") return keysOf(field).reduce(partOf, content.value)
  if (field !== "" || (content.kind !== "number" && content.kind !== "text")) return undefined
  return content.kind === "text" ? tryOr((): unknown => JSON.parse(content.text), content.text) : content.text
}
