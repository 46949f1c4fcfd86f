// Makes the list in docs/reference/commands.md from the help of the command line.
import { Array, Option } from "effect"
import type { HelpDoc } from "effect/cli"
import { code, type Lines, prose, sentence } from "./markdown.ts"

const described = ({ description }: HelpDoc.FlagDoc | HelpDoc.ArgDoc): string =>
  prose(Option.getOrElse(description, () => ""))

const flagRow = (flag: HelpDoc.FlagDoc): Lines => {
  const long = flag.type === "boolean" ? `--${flag.name}` : `--${flag.name} ${flag.type}`
  return [[...flag.aliases, long].map(code).join(", "), described(flag)]
}

const definitions = (rows: ReadonlyArray<Lines>): Lines =>
  rows.length === 0 ? [] : [...rows.map((row) => `- ${row.join(": ")}`), ""]

/** A flag is explained once if this many commands describe it alike. */
const commonFrom = 5

const commonFlags = (docs: ReadonlyArray<HelpDoc.HelpDoc>): ReadonlyArray<Lines> => {
  const alike = Map.groupBy(docs.flatMap(({ flags }) => flags.map(flagRow)), (row) => row.join())
  const common = [...alike.values()].filter(({ length }) => length >= commonFrom).sort((a, b) => b.length - a.length)
  return Array.dedupeWith(common.flatMap((rows) => rows.slice(0, 1)), ([one], [other]) => one === other)
}

const commandLines = (doc: HelpDoc.HelpDoc, common: ReadonlyArray<Lines>): Lines => {
  const isCommon = (flag: HelpDoc.FlagDoc) => common.some((row) => row.join() === flagRow(flag).join())
  const shared = doc.flags.filter(isCommon).map(({ name }) => code(`--${name}`))
  const name = doc.usage.replace(/ [<[].*/, "")
  const isRoot = name === "emqttd"
  const commands = (doc.subcommands ?? []).flatMap((group) => group.commands)
  const examples = (doc.examples ?? []).flatMap(({ command, description }) =>
    description === undefined ? [command] : [`# ${description}`, command]
  )
  const words = name.split(" ").length
  // A group such as `emqttd ctl clients` has no section, because its commands follow each other anyway.
  if (words > 2 && commands.length > 0) return []
  return [
    `${words > 2 ? "###" : "##"} ${name}`,
    "",
    sentence(doc.description),
    "",
    ...(commands.length > 0 || doc.usage === `${name} [flags]` ? [] : [`Usage: ${code(doc.usage)}`, ""]),
    ...definitions([
      ...(doc.args ?? []).map((argument) => [code(`<${argument.name}>`), described(argument)]),
      ...[...doc.flags.filter((flag) => !isCommon(flag)), ...(isRoot ? doc.globalFlags ?? [] : [])].map(flagRow)
    ]),
    ...(shared.length === 0 ? [] : [`[Common flags](#common-flags): ${shared.join(", ")}.`, ""]),
    ...(examples.length === 0 ? [] : ["```console", ...examples, "```", ""]),
    ...definitions(
      commands.length < 2 ? [] : commands.map((one) => [code(one.name), prose(one.shortDescription ?? one.description)])
    )
  ]
}

/** `docs` is the result of scripts/release/helpDocs.ts. */
export const commandsPage = (docs: ReadonlyArray<HelpDoc.HelpDoc>): Lines => {
  const common = commonFlags(docs)
  return [
    "## Common flags",
    "",
    ...definitions(common),
    ...docs.flatMap((doc) => commandLines(doc, common))
  ]
}
