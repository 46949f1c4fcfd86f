// Makes requests that fit the schemas of the OpenAPI document: for the examples in /docs, and for the tests that try
// every operation.
// The values name nothing that exists, so a request with them disturbs no client.
import type { JsonSchema, Operation } from "./openApi.ts"

export type Schemas = Readonly<Record<string, JsonSchema>>

/** This limit ends the recursion in schemas that contain themselves. */
const deepest = 6

/** Returns a value that fits the schema, with all required fields. `name` is the name of the field. */
export const exampleOf = (schema: JsonSchema, schemas: Schemas, name = "name", depth = 0): unknown => {
  const { $ref, anyOf, enum: choices, items, prefixItems, properties = {}, required = [], type } = schema
  if ($ref !== undefined) {
    const target = schemas[$ref.slice($ref.lastIndexOf("/") + 1)]
    return target === undefined || depth > deepest ? {} : exampleOf(target, schemas, name, depth + 1)
  }
  if (schema.examples !== undefined) return schema.examples[0]
  if (choices !== undefined) return choices[0]
  if (anyOf !== undefined) return anyOf[0] === undefined ? null : exampleOf(anyOf[0], schemas, name, depth + 1)
  switch (type) {
    case "string":
      return `example-${name.replaceAll("_", "-")}`
    case "integer":
    case "number":
      return Math.max(1, schema.minimum ?? 1)
    case "boolean":
      return false
    case "null":
      return null
    case "array":
      if (prefixItems !== undefined) return prefixItems.map((one) => exampleOf(one, schemas, name, depth + 1))
      return items === undefined || depth > deepest ? [] : [exampleOf(items, schemas, name, depth + 1)]
    default:
      return Object.fromEntries(
        Object.entries(properties)
          .filter(([field]) => required.includes(field))
          .map(([field, inner]) => [field, exampleOf(inner, schemas, field, depth + 1)])
      )
  }
}

export interface ExampleRequest {
  readonly method: string
  /** The path includes the query. */
  readonly path: string
  /** The body is JSON. */
  readonly body?: string
}

export const exampleRequest = (
  method: string,
  path: string,
  operation: Operation,
  schemas: Schemas
): ExampleRequest => {
  const query = new URLSearchParams()
  let filled = path
  for (const { example, in: location, name, required, schema } of operation.parameters) {
    const value = example ?? String(exampleOf(schema, schemas, name))
    if (location === "path") filled = filled.replace(`{${name}}`, encodeURIComponent(value))
    if (location === "query" && (required || example !== undefined)) query.set(name, value)
  }
  const body = operation.requestBody?.content["application/json"]
  return {
    method: method.toUpperCase(),
    path: query.size === 0 ? filled : `${filled}?${query}`,
    ...(body === undefined ? {} : { body: JSON.stringify(exampleOf(body.schema, schemas)) })
  }
}
