// The steps of a subcommand of `emqttd ctl`: ask the node, and print the response as text or JSON. The subcommands
// stand beside their endpoints, in the files ctl.ts of manage/ and features/.
// Each run of `ctl` loads all subcommands. So they import only types from api.ts, and get the HTTP client
// through this file when they run.
import { Console, Context, Effect } from "effect"
import type { Command } from "effect/cli"
import { askPassword } from "../../base/terminal/askPassword.ts"
import { ExitCode, type ExitWith, exitWith, JsonErrors } from "../../base/terminal/Exit.ts"
import { placed, type PlacedCommand } from "../../base/terminal/PlacedCommand.ts"
import { aligned, plain } from "../../base/terminal/render.ts"
import type { ApiCall, NodeClient } from "./NodeClient.ts"

/** The help of `emqttd ctl` lists the subcommands by task, in this order. */
export const helpGroups = [
  "Overview",
  "Clients",
  "Messages",
  "Access",
  "Set-up",
  "Cluster and store",
  "Diagnosis"
] as const

export interface CtlCommand extends PlacedCommand<Target> {
  readonly group: (typeof helpGroups)[number]
}

/** The last step of a command directly below `ctl`. `position` orders the commands of a group. */
export const inHelp =
  (group: CtlCommand["group"], position: number) =>
  <Name extends string, Input, Shared, R>(command: Command.Command<Name, Input, Shared, ExitWith, R>) => ({
    group,
    ...placed(position, command)
  })

/** Finds the node that the flags of `emqttd ctl` name. cli/ctl/command.ts provides it. */
export class Target extends Context.Service<Target, {
  readonly client: Effect.Effect<NodeClient, ExitWith>
}>()("emqttd/ctl/Target") {}

export const nodeClient = Target.use(({ client }) => client)

/** True with --json. */
export const printsJson = JsonErrors

/** Returns one response for the whole node, with or without workers. An error ends the command with its exit code. */
export const ask = <A, E>(call: ApiCall<A, E>) => Effect.flatMap(nodeClient, (node) => node.ask(call))

/** Prints the response itself with --json, and else its lines. */
export const print = Effect.fnUntraced(function* <A>(response: A, linesOf: (response: A) => ReadonlyArray<string>) {
  const text = (yield* printsJson) ? JSON.stringify(response, null, 2) : linesOf(response).join("\n")
  if (text !== "") yield* Console.log(text)
})

export const askAndPrint = <A, E>(call: ApiCall<A, E>, linesOf: (response: A) => ReadonlyArray<string>) =>
  Effect.flatMap(ask(call), (response) => print(response, linesOf))

/** Finds the node first, so that nobody types a secret for a command with a wrong flag. */
export const askSecret = (name: string, mayBeEmpty = false) =>
  Effect.andThen(nodeClient, Effect.catch(askPassword(plain(name), mayBeEmpty), ({ message }) => wrongUsage(message)))

/** A subcommand checks its own arguments. An error of the endpoint's schema would blame the node instead. */
export const wrongUsage = (message: string) => exitWith(ExitCode.Usage, [`emqttd: ${message}`])

interface Page {
  readonly total: number
  readonly next?: string | null | undefined
  readonly missing?: ReadonlyArray<object> | undefined
}

export interface Table<Row> {
  /** The name of the entries in JSON, and for people. */
  readonly field: string
  readonly noun?: string
  readonly headings: ReadonlyArray<string>
  readonly cells: (row: Row) => ReadonlyArray<string>
  /** The number of columns before TENANT, which a page has if one of its rows has a tenant. Without it there is none. */
  readonly tenantAfter?: number
}

const nodeOf = (row: object): string | undefined => "node" in row && typeof row.node === "string" ? row.node : undefined

const tenantOf = (row: object): string | undefined =>
  "tenant" in row && typeof row.tenant === "string" ? row.tenant : undefined

const withTenants = <Row extends object>(table: Table<Row>, rows: ReadonlyArray<Row>): Table<Row> => {
  const { cells, headings, tenantAfter } = table
  return tenantAfter === undefined || rows.every((row) => tenantOf(row) === undefined) ? table : {
    ...table,
    headings: headings.toSpliced(tenantAfter, 0, "TENANT"),
    cells: (row) => cells(row).toSpliced(tenantAfter, 0, plain(tenantOf(row) ?? "-"))
  }
}

/** The line of a tenant among the details of one thing. */
export const tenantRows = (thing: object): ReadonlyArray<ReadonlyArray<string>> => {
  const tenant = tenantOf(thing)
  return tenant === undefined ? [] : [["tenant", plain(tenant)]]
}

/** Prints one page of a long list. Rows name their member in a list of the cluster, but no worker otherwise. */
export const printPage = Effect.fnUntraced(
  function* <Row extends object>(page: Page & { readonly rows: ReadonlyArray<Row> }, table: Table<Row>) {
    const { cells, field, headings, noun = field } = withTenants(table, page.rows)
    const client = yield* nodeClient
    const { next = null, total } = page
    const isOfWorker = (row: object) => client.isNameOfWorker(nodeOf(row))
    const rows = page.rows.map((row) => isOfWorker(row) ? { ...row, node: undefined } : row)
    const absent = [...page.missing?.filter((one) => !isOfWorker(one)) ?? [], ...client.missingWorkers]
    const missing = client.hasWorkers ? absent.length > 0 ? absent : undefined : page.missing
    const hasNodes = rows.some((row) => nodeOf(row) !== undefined)
    yield* print({ total, next, [field]: rows, missing }, () => [
      ...aligned([
        hasNodes ? [...headings, "NODE"] : headings,
        ...rows.map((row) => hasNodes ? [...cells(row), plain(nodeOf(row) ?? "")] : cells(row))
      ]),
      ...(total > rows.length ? [`${rows.length} of ${total} ${noun}`] : []),
      ...(next === null ? [] : [`next page: --after ${next}`])
    ])
  }
)

/** Asks for one page of a long list, and prints the entries in its `field`. */
export const askForPage = <Field extends string, A extends Page & Record<Field, ReadonlyArray<object>>, E>(
  call: ApiCall<A, E>,
  table: Table<A[Field][number]> & { readonly field: Field }
) => Effect.flatMap(ask(call), (page) => printPage({ ...page, rows: page[table.field] }, table))
