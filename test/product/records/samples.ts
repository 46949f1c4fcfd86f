// One valid record of each kind: samples/NAME.json has its key, and its value as JSON or as text.
import { readFileSync } from "node:fs"
import type { RecordRow } from "../../../src/store/Engine.ts"
import type { RecordKind } from "../../../src/store/RecordKind.ts"

export const sampleOf = ({ name }: Pick<RecordKind, "name">): RecordRow => {
  const { key, value } = JSON.parse(readFileSync(new URL(`samples/${name}.json`, import.meta.url), "utf8"))
  return { kind: name, key, value: Buffer.from(typeof value === "string" ? value : JSON.stringify(value)) }
}
