// `emqttd ctl devices import`. Invariant: the generated passwords are on disk before the first user exists.
import { Console, Effect, Struct } from "effect"
import { Command, Flag } from "effect/cli"
import * as fs from "node:fs"
import { counted } from "../../../base/std/text.ts"
import { ExitCode, exitWith } from "../../../base/terminal/Exit.ts"
import { fileErrorReason } from "../../../base/terminal/fileErrorReason.ts"
import {
  choiceFlag,
  namedArgument,
  requiredFlag,
  switchFlag,
  tenantFlag,
  textFlag
} from "../../../base/terminal/flags.ts"
import { printNotice } from "../../../base/terminal/printNotice.ts"
import { aligned, plain } from "../../../base/terminal/render.ts"
import { parseName } from "../../../config/tenantNames.ts"
import { enableFlag, offerActivation } from "../../../manage/activation/ctl.ts"
import { ask, print, wrongUsage } from "../../../manage/ctl/subcommand.ts"
import type { Cost } from "../../../manage/preview/schemas.ts"
import { asksPerson, confirmCosts, costLines, previewFlags } from "../../../manage/preview/ctl.ts"
import { previewOf } from "../../../manage/preview/Preview.ts"
import { hasClientFiles, onFile, saveClientFiles } from "../../certificates/cli/index.ts"
import type { ImportPlan } from "./api.ts"
import { meanings } from "./columns.ts"
import { batchesOf, countOf, devicesCsv, isUnchanged } from "./importFiles.ts"

/** A request has at most 1 MiB, so the file goes compressed. */
const readPacked = Effect.fnUntraced(function* (file: string) {
  const { gzipSync } = yield* Effect.promise(() => import("node:zlib"))
  const bytes = yield* Effect.catch(
    Effect.try(() => fs.readFileSync(file === "-" ? 0 : file)),
    ({ cause }) => exitWith(ExitCode.InputOutput, [`emqttd: cannot read ${plain(file)}: ${fileErrorReason(cause)}`])
  )
  return gzipSync(bytes).toString("base64")
})

const readMapping = Effect.fnUntraced(function* (text: string) {
  const at = text.lastIndexOf("=")
  const meaning = meanings.find((one) => one === text.slice(at + 1).trim())
  if (at > 0 && meaning !== undefined) return { heading: text.slice(0, at), meaning }
  return yield* wrongUsage(`--column: expected HEADING=MEANING, where the meaning is one of ${meanings.join(", ")}`)
})

const mappingHint = "to give a column another meaning, add --column HEADING=MEANING, such as --column Serial=name"

/** Without a column of names the first line may be a device with its password, so it is not shown. */
const columnLines = ({ columns }: ImportPlan): ReadonlyArray<string> =>
  !columns.some(({ meaning }) => meaning === "name") ? [] : aligned([
    ["COLUMN", "READ AS"],
    ...columns.map((
      { heading, meaning }
    ) => [plain(heading.slice(0, 40)), meaning === "name" ? "name (the login)" : meaning])
  ])

const printRows = (plan: ImportPlan) => {
  const { obstacles, preview, rows, warnings } = plan
  const shown = rows.map(({ changes, device, error, line, result }) => ({
    line,
    result,
    changes,
    error,
    ...Struct.omit(device, ["password"])
  }))
  const unchanged = rows.filter(isUnchanged).length
  const counts = [
    ...(["add", "update"] as const).map((result) => `${countOf(plan, result)} to ${result}`),
    unchanged > 0 ? `${unchanged} unchanged` : `${countOf(plan, "skip")} to skip`
  ]
  return print({ rows: shown, warnings, obstacles, preview }, () => [
    ...columnLines(plan),
    ...aligned([
      ["LINE", "RESULT", "NAME", "PASSWORD", "CLIENT ID", "TAGS", "TOPICS"],
      ...rows.filter((row) => !isUnchanged(row)).map((
        { changes, device: { client_id, generated, name, password, tags, topics }, line, result }
      ) =>
        [
          `${line}`,
          changes === undefined ? result : `${result} ${changes.join(",")}`,
          name,
          generated ? "generated" : password && "given",
          client_id,
          tags?.join(","),
          topics?.join(",")
        ]
          .map((cell) => plain(cell || "-"))
      )
    ]),
    ...costLines(plan),
    `dry run: ${counts.join(", ")}, ${counted(countOf(plan, "error"), "error")}`
  ])
}

const linesOfOneError = 5

/** An error that many rows have would hide the others. */
const errorLines = (file: string, { rows }: ImportPlan): ReadonlyArray<string> => {
  const wrong = rows.filter(({ error }) => error !== undefined)
  const groups = [...Map.groupBy(wrong, ({ error }) => error)]
  const shown = groups.flatMap(([, all]) => all.slice(0, linesOfOneError)).sort((a, b) => a.line - b.line)
  return [
    ...shown.map(({ error, line }) => `${file}:${line}: ${error}`),
    ...groups.flatMap(([error, { length }]) =>
      length > linesOfOneError ? `${file}: ${counted(length - linesOfOneError, "more row")}: ${error}` : []
    ),
    ...wrong.some(({ exists }) => exists) ? ["for users that exist, add --existing skip or --existing update"] : []
  ].map((line) => plain(`emqttd: ${line}`))
}

/** Returns a function that says how many are done, at most once a second. */
const progressOf = (noun: string, total: number) => {
  let shownAt = performance.now()
  return (done: number): void => {
    if (done === total || performance.now() - shownAt < 1_000) return
    shownAt = performance.now()
    printNotice(`${done} of ${total} ${noun}`)
  }
}

/** A name whose key is in the folder has its certificate already. Returns the number of new ones. */
const issueCertificates = Effect.fnUntraced(function* (folder: string, { rows, tenant }: ImportPlan) {
  const names = rows.map(({ device }) => parseName(device.name, tenant).short).filter((name) =>
    !hasClientFiles(name, folder)
  )
  const progress = progressOf("certificates", names.length)
  for (const [index, name] of names.entries()) {
    const { listener_command } = yield* saveClientFiles({ name, tenant }, folder)
    if (index === 0) printNotice(`To make a listener ask for these certificates, run: ${plain(listener_command)}`)
    progress(index + 1)
  }
  return names.length
})

export const importCommand = Command.make(
  "import",
  {
    file: namedArgument("file", `A CSV file with the column name, or "-" for standard input`),
    output: textFlag("output", "FILE", "Write the devices with their passwords to this new CSV file"),
    mapped: requiredFlag(
      "column",
      "HEADING=MEANING",
      "Read this column as name, password and so on, or ignore it. Can be repeated"
    ).pipe(Flag.atLeast(0)),
    dryRun: switchFlag("dry-run", "Show the result of each row, and change nothing"),
    existing: choiceFlag("existing", ["skip", "update"], "Skip or update users that exist. By default they are errors"),
    certificates: textFlag("certificates", "FOLDER", "Issue a client certificate for each device, into this folder"),
    tenant: tenantFlag("Import the devices for this tenant"),
    enable: enableFlag,
    isConfirmed: previewFlags.isConfirmed
  },
  Effect.fnUntraced(function* ({ certificates, dryRun, enable, existing, file, isConfirmed, mapped, output, tenant }) {
    const columns = yield* Effect.forEach(mapped, readMapping)
    const payload = {
      columns,
      file: yield* readPacked(file),
      existing,
      certificates: certificates !== undefined,
      tenant
    }
    const makePlan = ask((api) => api.onboarding.plan({ payload }))
    let plan = yield* makePlan
    if (dryRun) yield* printRows(plan)
    for (const warning of plan.warnings) yield* Console.error(`emqttd: ${plain(warning)}`)
    const read = plan.columns.map(({ meaning }) => meaning)
    const isUnclear = read.includes("ignore") || new Set(read).size < read.length
    if (isUnclear && columns.length === 0) yield* Console.error(`emqttd: ${mappingHint}`)
    const stopAtErrors = () => {
      const errors = errorLines(file, plan)
      return errors.length === 0 ? Effect.void : exitWith(ExitCode.Usage, [...errors, "emqttd: nothing was imported"])
    }
    yield* stopAtErrors()
    const needsOutput = plan.rows.some(({ is_password_new }) => is_password_new)
    if (!dryRun && needsOutput && output === undefined) {
      return yield* wrongUsage("some passwords will be generated. Name a file for them with --output")
    }
    if (!dryRun && plan.obstacles.length > 0 && plan.rows.some(({ device }) => device.topics !== undefined)) {
      yield* offerActivation("rules", enable)
      plan = yield* makePlan
      yield* stopAtErrors()
    }
    if (plan.obstacles.length > 0) {
      return yield* exitWith(
        ExitCode.Refused,
        [...plan.obstacles, "nothing was imported"].map((one) => `emqttd: ${plain(one)}`)
      )
    }
    if (dryRun) return
    if (plan.preview?.needs_confirmation && (yield* asksPerson({ isConfirmed, isDryRun: false }))) {
      yield* confirmCosts(() => makePlan)
    }
    const batches = batchesOf(plan)
    const devices = batches.flat()
    if (certificates !== undefined) {
      yield* onFile(certificates, () => fs.mkdirSync(certificates, { recursive: true, mode: 0o700 }))
    }
    if (output !== undefined) {
      yield* onFile(output, () => {
        const handle = fs.openSync(output, "wx", 0o600)
        fs.writeFileSync(handle, devicesCsv(devices, plan.separator))
        fs.fsyncSync(handle)
        fs.closeSync(handle)
      })
    }
    let [done, updated] = [0, 0]
    const costs: Array<Cost> = []
    const progress = progressOf("devices", devices.length)
    const again = `emqttd ctl devices import ${plain(output ?? file)} --existing ${existing ?? "skip"}` +
      (output === undefined ? mapped.map((one) => ` --column "${plain(one)}"`).join("") : "") +
      (tenant === undefined ? "" : ` --tenant "${plain(tenant)}"`)
    const issued = yield* Effect.gen(function* () {
      for (const devices of batches) {
        const batch = yield* ask((api) =>
          api.onboarding.import({ payload: { devices, update: existing === "update", tenant } })
        )
        updated += batch.updated
        costs.push(...batch.preview?.costs ?? [])
        progress(done += devices.length)
      }
      return certificates === undefined ? 0 : yield* issueCertificates(certificates, plan)
    }).pipe(Effect.onError(() =>
      Console.error(
        `emqttd: the import stopped after ${done} of ${devices.length} devices. To continue, run: ${again}` +
          (certificates === undefined ? "" : ` --certificates ${plain(certificates)}`)
      )
    ))
    const added = countOf(plan, "add")
    const skipped = Math.max(0, plan.rows.length - added - updated)
    const preview = previewOf(costs, { missing: plan.preview?.missing ?? [] })
    yield* print({ added, updated, skipped, certificates: issued, output: output ?? null, preview }, () => [
      `${added} added, ${updated} updated, ${skipped} ${existing === "update" ? "unchanged" : "skipped"}`,
      ...costLines({ preview }),
      ...columnLines(plan),
      ...output === undefined || devices.every(({ password }) => password === undefined)
        ? []
        : [`The passwords are in ${plain(output)}. The broker keeps only their hashes.`],
      ...certificates === undefined ? [] : [`${issued} certificates and their keys are in ${plain(certificates)}.`]
    ])
    yield* offerActivation("users", enable, plan.tenant)
  })
).pipe(
  Command.withDescription(
    "Add a user for each row of a CSV file. Its columns are name, password, client_id, tags, topics, display_name and note. Only name is needed. If a row has an error, nothing changes."
  ),
  Command.withShortDescription("Import devices from a CSV file"),
  Command.withExamples([
    { command: "emqttd ctl devices import devices.csv --dry-run" },
    { command: "emqttd ctl devices import devices.csv --column Serial=name --column Room=tags --dry-run" },
    { command: "emqttd ctl devices import devices.csv --output passwords.csv" }
  ])
)
