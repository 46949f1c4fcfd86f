// Names the fields of a payload as the broker's charts do, and finds their numbers.
import { chartedNumber } from "../../manage/topicTree/chartedNumber.ts"
import { valueAt } from "../../mqtt/sparkplug/decodeSparkplug.ts"
import { sparkplugTopic } from "../../mqtt/sparkplug/sparkplugTopic.ts"
import type { Content } from "../format/payload.ts"
import type { ChartedField } from "./address.ts"

const isSparkplug = (topic: string): boolean => sparkplugTopic(topic) !== undefined

/** Reads a JSON pointer [RFC6901]. A person may have written a path with dots into the address instead. */
const keysOf = (field: string): ReadonlyArray<string> =>
  field.startsWith("/")
    ? field.slice(1).split("/").map((key) => key.replaceAll("~1", "/").replaceAll("~0", "~"))
    : field.split(".")

export const fieldAt = (topic: string, path: ReadonlyArray<string>): ChartedField => ({
  topic,
  field: isSparkplug(topic)
    ? path.join("/")
    : path.map((key) => `/${key.replaceAll("~", "~0").replaceAll("/", "~1")}`).join("")
})

export const nameOf = ({ field, topic }: ChartedField): string => isSparkplug(topic) ? field : keysOf(field).join(".")

const partOf = (value: unknown, key: string): unknown =>
  typeof value === "object" && value !== null && Object.hasOwn(value, key) ? Reflect.get(value, key) : undefined

export const numberIn = (content: Content, field: string): number | undefined => {
  if (content.kind === "sparkplug") return chartedNumber(valueAt(content.value, field))
  if (content.kind === "json") return chartedNumber(keysOf(field).reduce(partOf, content.value))
  return field === "" && (content.kind === "number" || content.kind === "text")
    ? chartedNumber(content.text)
    : undefined
}
