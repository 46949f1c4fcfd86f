// Makes the list in docs/reference/api.md from the OpenAPI document.
import { pageQuery, paging } from "../../src/manage/pages.ts"
import { aboutDeletion, aboutPreview } from "../../src/manage/preview/schemas.ts"
import type { ApiDocument, JsonSchema, Operation } from "../../src/manage/web/openApi.ts"
import { code, type Lines, prose, sentence } from "./markdown.ts"

/** The page states these once, and the endpoints link to them. */
const conventions = [
  { title: "Paged lists", label: "A paged list", text: paging, parameters: Object.keys(pageQuery) },
  { title: "Previews", label: "It has a preview", text: aboutPreview, parameters: ["dry_run", "confirm"] },
  { title: "Previews of deletions", label: "It has a preview", text: aboutDeletion, parameters: ["dry_run", "as_of"] }
]

/** The introduction of the page has these roles. */
const usualRoles = (request: string): string =>
  `For API keys with the role administrator${request.startsWith("GET ") ? " or viewer" : ""}.`

const descriptionOf = (request: string, description: string): Lines =>
  conventions.reduce(
    (text, one) => text.replace(prose(one.text), `[${one.label}](#${one.title.toLowerCase().replaceAll(" ", "-")}).`),
    description.replace(usualRoles(request), "").split(/\n+/).map((one) => prose(one.trim())).join("\n")
  ).split("\n").flatMap((paragraph) => paragraph === "" ? [] : [paragraph, ""])

const isConventional = (description: string, parameter: string): boolean =>
  conventions.some(({ parameters, text }) => description.includes(text) && parameters.includes(parameter))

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
    ...descriptionOf(request, operation.description ?? ""),
    ...Object.entries({ query: "Query", header: "Headers" }).flatMap(([place, title]) =>
      listed(
        title,
        operation.parameters.filter((one) => one.in === place && !isConventional(operation.description ?? "", one.name))
          .map((one) => parameter(one.name, one.schema, one.required === true))
      )
    ),
    ...listed("Body", bodyFields(operation))
  ]
  const endpoints = Object.entries(paths).flatMap(([path, operations]) =>
    Object.entries(operations).map(([method, operation]) => [`${method.toUpperCase()} ${path}`, operation] as const)
  )
  const common = conventions.flatMap(({ parameters, text, title }) => [
    `## ${title}`,
    "",
    prose(text),
    "",
    ...listed("Query", parameters.map(code))
  ])
  return common.concat(tags.flatMap((tag) => [
    `## ${tag["x-displayName"]}`,
    "",
    ...(tag.description === undefined ? [] : [sentence(tag.description), ""]),
    ...endpoints.filter(([, one]) => one.tags.includes(tag.name)).flatMap((endpoint) => endpointLines(...endpoint))
  ]))
}
