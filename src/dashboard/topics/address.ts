// The open topic, the fields of the chart and its range. The address of the page holds them, so a link shows the same.
import { type Column, columnOf } from "../../manage/streams/fieldTable.ts"
import { go, route } from "../state/route.ts"

export type ChartedField = Column

/** Each field has a colour of its own. */
export const maxFields = 8

/** No topic contains "#", so it can separate the topic from the field. */
export const keyOf = ({ field, topic }: ChartedField): string => field === "" ? topic : `${topic}#${field}`

const current = () => {
  const { parameters, part, subject } = route.value
  return part.name === "topics"
    ? { open: subject, keys: [...new Set(parameters.getAll("chart"))], range: parameters.get("range") ?? undefined }
    : { open: undefined, keys: [], range: undefined }
}

const show = (change: Partial<ReturnType<typeof current>>): void => {
  const { keys, open, range } = { ...current(), ...change }
  const parameters = new URLSearchParams(keys.map((key) => ["chart", key]))
  if (range !== undefined && keys.length > 0) parameters.set("range", range)
  go("topics", open, parameters)
}

export const chartedFields = (): ReadonlyArray<ChartedField> => current().keys.slice(0, maxFields).map(columnOf)

export const isCharted = (field: ChartedField): boolean => current().keys.includes(keyOf(field))

export const chosenRange = (): string | undefined => current().range

/** Undefined closes the open topic. The chart stays. */
export const openTopic = (topic: string | undefined): void => show({ open: topic })

export const chart = (fields: ReadonlyArray<ChartedField>): void => show({ keys: fields.map(keyOf) })

export const removeFromChart = (field: ChartedField): void =>
  chart(chartedFields().filter((one) => keyOf(one) !== keyOf(field)))

export const chooseRange = (range: string): void => show({ range })
