// Checks a value against a JSON Schema, with Ajv. Three of its keywords would let a payload stall the broker: patterns
// backtrack, `uniqueItems` compares all pairs, and `$ref` can branch at each level. Here they share a budget.
import { _, Ajv, type AnySchema, type CodeKeywordDefinition, type ErrorObject, type Options } from "ajv"
import { Ajv2019 } from "ajv/dist/2019.js"
import { Ajv2020 } from "ajv/dist/2020.js"
import { Result } from "effect"
import { RE2JS } from "re2js"
import type { Json } from "../../../base/platform/json/Json.ts"
import { JsonError, readRoundedJson } from "../../../base/platform/json/readJson.ts"
import { isOrdinary, writeJson } from "../../../base/platform/json/writeJson.ts"
import { ascending } from "../../../base/std/collections.ts"
import { errorMessage } from "../../../base/std/errors.ts"
import type { SchemaFile } from "./SchemaFile.ts"
import { fieldName } from "./values.ts"

/** Returns what is wrong with the value. */
export type Validate = (value: Json) => string | undefined

export interface CompiledSchema {
  readonly validate: Validate
  readonly warnings: ReadonlyArray<string>
}

/** A step takes at most some 40 ns. */
const maxSteps = 2_000_000
const stepsOfReference = 10
const stepsOfItem = 10
const deepestSchema = 100

let stepsLeft = Infinity

const spend = (steps: number): void => {
  if ((stepsLeft -= steps) < 0) throw new RangeError("it is too large for the patterns or references of its schema")
}

const regExp = Object.assign((pattern: string) => {
  const compiled = RE2JS.compile(RE2JS.translateRegExp(pattern))
  const states = compiled.programSize()
  return {
    test: (text: string) => {
      spend((text.length + 1) * Math.min(states, text.length + 1))
      return compiled.test(text)
    },
    // Ajv tells its patterns apart by this text.
    toString: () => pattern
  }
}, { code: "RE2JS" })

const sortedKeys = (_key: string, value: unknown): unknown =>
  typeof value === "object" && value !== null && !Array.isArray(value)
    ? Object.fromEntries(Object.entries(value).sort(([one], [other]) => ascending(one, other)))
    : value

const areUnique = (isWanted: boolean, items: ReadonlyArray<unknown>): boolean => {
  const textOf = (item: unknown): string => {
    const text = JSON.stringify(item, sortedKeys)
    spend(stepsOfItem + 2 * text.length)
    return text
  }
  return !isWanted || new Set(items.map(textOf)).size === items.length
}

const drafts: ReadonlyArray<readonly [RegExp, new (options: Options) => Ajv]> = [
  [/^$|\/2020-12\//, Ajv2020],
  [/\/2019-09\//, Ajv2019],
  [/\/draft-0[67]\//, Ajv]
]

const withBudget = (ajv: Ajv): Ajv => {
  ajv.removeKeyword("uniqueItems").addKeyword({
    keyword: "uniqueItems",
    type: "array",
    schemaType: "boolean",
    errors: false,
    error: { message: "must NOT have duplicate items" },
    validate: areUnique
  })
  for (const keyword of ["$ref", "$dynamicRef", "$recursiveRef"]) {
    const original = ajv.getKeyword(keyword)
    if (typeof original === "boolean" || !("code" in original)) continue
    const code: CodeKeywordDefinition["code"] = (context) => {
      context.gen.code(_`${context.gen.scopeValue("func", { ref: spend })}(${stepsOfReference})`)
      original.code(context)
    }
    ajv.removeKeyword(keyword).addKeyword({ ...original, code })
  }
  return ajv
}

/** Ajv knows only the numbers of JavaScript. */
const withDoubles = (value: Json): unknown =>
  isOrdinary(value) ? value : readRoundedJson(writeJson(value), deepestSchema)

/** Ajv lists the errors of the alternatives before that of an `anyOf`, and the deepest is the most exact. */
const describe = (errors: ReadonlyArray<ErrorObject>, value: unknown): string => {
  const { instancePath, message = "is invalid", params } = errors
    .reduceRight((one, other) => other.instancePath.length > one.instancePath.length ? other : one)
  const path: Array<string | number> = []
  for (const step of instancePath.split("/").slice(1)) {
    const key = step.replaceAll("~1", "/").replaceAll("~0", "~")
    path.push(Array.isArray(value) ? Number(key) : key)
    value = Reflect.get(Object(value), key)
  }
  const missing: unknown = params["missingProperty"]
  const extra: unknown = params["additionalProperty"] ?? params["unevaluatedProperty"]
  if (typeof missing === "string") return `${fieldName([...path, missing])} is missing`
  return typeof extra === "string" ? `${fieldName([...path, extra])} is not allowed` : `${fieldName(path)} ${message}`
}

const compile = (text: string): CompiledSchema => {
  const read = readRoundedJson(text, deepestSchema)
  if (read instanceof JsonError) throw new Error(`line ${text.slice(0, read.at).split("\n").length}: ${read.reason}`)
  if (typeof read !== "object" || read === null || Array.isArray(read)) throw new Error("expected a JSON object")
  const { $async: _async, $schema = "", ...schema } = read as Record<string, unknown>
  const [, Draft] = drafts.find(([name]) => name.test(String($schema))) ?? []
  if (Draft === undefined) throw new Error("$schema: expected the draft 2020-12, 2019-09, 07 or 06")
  const warnings = new Set<string>()
  const warn = (line: unknown) => void warnings.add(String(line).replace(/^strict mode: /, ""))
  const ajv = new Draft({
    code: { regExp },
    logger: { log: warn, warn, error: warn },
    multipleOfPrecision: 9,
    ownProperties: true,
    strict: false,
    strictSchema: "log",
    allowMatchingProperties: true,
    validateFormats: false
  })
  stepsLeft = Infinity
  const isValid = withBudget(ajv).compile(schema as AnySchema)
  const validate: Validate = (exact) => {
    stepsLeft = maxSteps
    try {
      const value = withDoubles(exact)
      return isValid(value) ? undefined : describe(isValid.errors ?? [], value)
    } catch (error) {
      return errorMessage(error)
    }
  }
  return { validate, warnings: [...warnings] }
}

export const compileSchema = ({ name, text }: SchemaFile): Result.Result<CompiledSchema, string> =>
  Result.try({ try: () => compile(text), catch: (error) => `${name}: ${errorMessage(error)}` })
