// Leads from the chart of a field to a new watch on its values.
import type { ChartedValue } from "../../../dashboard/slots.ts"
import { isOpen, mayUse } from "../../../dashboard/state/api.ts"
import { go } from "../../../dashboard/state/route.ts"

/** SQL counts the elements of a list from 1. */
const stepOf = (key: string): string =>
  /^\d+$/.test(key) ? `[${Number(key) + 1}]` : /^[a-z_]\w*$/i.test(key) ? `.${key}` : `."${key.replaceAll(`"`, `""`)}"`

export const AlertMeWhen = ({ last, path, topic }: ChartedValue) => {
  if (!isOpen("watches") || !mayUse("PATCH", "config")) return null
  const test = typeof last === "string" ? `= '${last.replaceAll("'", "''")}'` : `> ${last ?? 0}`
  const parameters = { view: "watches", watch: "values", form: "new", topics: topic }
  const when = `payload${path.map(stepOf).join("")} ${test}`
  return <button onClick={() => go("clients", undefined, { ...parameters, when })}>Alert me when…</button>
}
