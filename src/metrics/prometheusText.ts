// Prints metric families in the text format of Prometheus, version 0.0.4. Pure.
import type { Family, Labels, Sample } from "./Family.ts"
import { bucketMillis } from "./Histogram.ts"

export const prometheusContentType = "text/plain; version=0.0.4; charset=utf-8"

export const prometheusText = (families: ReadonlyArray<Family>): string =>
  families.map((family) => {
    const { help, name, type } = family
    const lines = [`# HELP ${name} ${help.replaceAll("\\", "\\\\").replaceAll("\n", "\\n")}`, `# TYPE ${name} ${type}`]
    for (const sample of family.samples) {
      if (type === "histogram") lines.push(...histogramLines(name, sample))
      else lines.push(`${name}${labelText(sample.labels)} ${numberText(sample.value)}`)
    }
    return `${lines.join("\n")}\n`
  }).join("")

const histogramLines = (name: string, { buckets = [], labels, value }: Sample): ReadonlyArray<string> => {
  let count = 0
  const lines = buckets.map((found, index) => {
    count += found
    const millis = bucketMillis[index]
    return `${name}_bucket${labelText({ ...labels, le: millis === undefined ? "+Inf" : `${millis / 1000}` })} ${count}`
  })
  return [
    ...lines,
    `${name}_sum${labelText(labels)} ${numberText(value)}`,
    `${name}_count${labelText(labels)} ${count}`
  ]
}

const numberText = (value: number): string =>
  Number.isFinite(value) ? String(value) : Number.isNaN(value) ? "NaN" : value > 0 ? "+Inf" : "-Inf"

const labelText = (labels: Labels): string => {
  const pairs = Object.entries(labels).map(([name, value]) => `${name}="${escaped(value)}"`)
  return pairs.length === 0 ? "" : `{${pairs.join(",")}}`
}

const escaped = (value: string): string => value.replaceAll("\\", "\\\\").replaceAll(`"`, `\\"`).replaceAll("\n", "\\n")
