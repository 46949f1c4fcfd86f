// Makes the list in docs/reference/api.md from the OpenAPI document.
import type { ApiDocument, JsonSchema, Operation } from "../../src/manage/web/openApi.ts"
import { code, type Lines, prose, sentence } from "./markdown.ts"

export const apiPage = ({ components, paths, tags }: ApiDocument): Lines => {
  const alternatives = (schema: JsonSchema): ReadonlyArray<JsonSchema> => {
    const target = components.schemas[schema.$ref?.split("/").at(-1) ?? ""]
    if (target !== undefined) return alternatives(target)
    return schema.anyOf?.flatMap(alternatives) ?? [schema]
  }
  const typeOf = (schema: JsonSchema): string => {
    const names = alternatives(schema).flatMap((one) => one.enum?.map((value) => code(`${value}`)) ?? one.type ?? "any")
    return [...new Set(names)].filter((name) => name !== "null").join(" or ")
  }
  const parameter = (name: string, schema: JsonSchema, isRequired: boolean): string => {
    const notes = [typeOf(schema), isRequired ? "required" : ""].filter((note) => note !== "" && note !== "string")
    return notes.length === 0 ? code(name) : `${code(name)} (${notes.join(", ")})`
  }
  const listed = (place: string, parameters: Lines): Lines =>
    parameters.length === 0 ? [] : [`${place}: ${parameters.join(", ")}.`, ""]
  const bodyFields = ({ requestBody }: Operation): Lines => {
    const forms = Object.values(requestBody?.content ?? {}).flatMap(({ schema }) => alternatives(schema))
      .filter(({ properties }) => properties !== undefined)
    const names = new Set(forms.flatMap(({ properties = {} }) => Object.keys(properties)))
    return [...names].map((name) =>
      parameter(
        name,
        { anyOf: forms.flatMap(({ properties }) => properties?.[name] ?? []) },
        forms.every(({ required }) => required?.includes(name))
      )
    )
  }
  const endpointLines = (request: string, operation: Operation): Lines => [
    `### ${prose(operation.summary ?? request)}`,
    "",
    code(request),
    "",
    ...(operation.description ?? "").split(/\n+/).flatMap((paragraph) => [prose(paragraph), ""]),
    ...Object.entries({ query: "Query", header: "Headers" }).flatMap(([place, title]) =>
      listed(
        title,
        operation.parameters.filter((one) => one.in === place)
          .map((one) => parameter(one.name, one.schema, one.required === true))
      )
    ),
    ...listed("Body", bodyFields(operation))
  ]
  const endpoints = Object.entries(paths).flatMap(([path, operations]) =>
    Object.entries(operations).map(([method, operation]) => [`${method.toUpperCase()} ${path}`, operation] as const)
  )
  return tags.flatMap((tag) => [
    `## ${tag["x-displayName"]}`,
    "",
    ...(tag.description === undefined ? [] : [sentence(tag.description), ""]),
    ...endpoints.filter(([, one]) => one.tags.includes(tag.name)).flatMap((endpoint) => endpointLines(...endpoint))
  ])
}
