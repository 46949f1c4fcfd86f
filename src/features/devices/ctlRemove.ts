// `emqttd ctl devices remove`.
import { Console, Effect } from "effect"
import { Command, Flag } from "effect/cli"
import { askLine, hasPerson } from "../../base/terminal/askLine.ts"
import { ExitCode, exitWith } from "../../base/terminal/Exit.ts"
import { namedArgument, requiredFlag, switchFlag, tenantOfClient } from "../../base/terminal/flags.ts"
import { plain } from "../../base/terminal/render.ts"
import { ask, print, printsJson, wrongUsage } from "../../manage/ctl/subcommand.ts"
import { previewFlags } from "../../manage/preview/ctl.ts"
import type { DeviceRemoval, RemovalItem, RemovalQuery } from "./removal/api.ts"

const hintFor = ({ kind }: RemovalItem, isBanned: boolean): string =>
  kind === "user" || kind === "certificate"
    ? " To revoke it anyway, name it with --revoke."
    : kind === "retained"
    ? " --retained deletes them."
    : kind === "login" && !isBanned
    ? " --ban keeps its names out."
    : ""

const linesOf = ({ changes, client_id, dry_run, kept, missing }: DeviceRemoval): ReadonlyArray<string> =>
  [
    changes.length === 0
      ? `nothing to remove: the broker has nothing of the client id ${client_id}`
      : `${dry_run ? "dry run for" : "removed:"} ${client_id}`,
    ...changes.map(({ text }) => `  ${text}`),
    ...kept.map((one) => `Warning: ${one.text}${hintFor(one, changes.some(({ kind }) => kind === "ban"))}`),
    ...missing.map(({ node, reason }) => `Warning: ${node} has not responded: ${reason}`)
  ].map(plain)

export const removeCommand = Command.make("remove", {
  clientId: namedArgument("client-id", "The client id of the device"),
  tenant: tenantOfClient,
  retained: switchFlag("retained", "Also delete the retained messages that it has published"),
  ban: switchFlag("ban", "Also ban its client id, and a user name that the broker cannot revoke"),
  revoke: requiredFlag("revoke", "NAME", "Revoke this user or certificate although other devices may need it")
    .pipe(Flag.atLeast(0)),
  ...previewFlags
}, ({ ban, clientId, isConfirmed, isDryRun, retained, revoke, tenant }) =>
  Effect.gen(function* () {
    const send = (more: RemovalQuery) =>
      ask((api) =>
        api.deviceRemoval.remove({
          params: { clientId },
          query: { tenant, ban: `${ban}`, retained: `${retained}`, ...revoke.length > 0 && { revoke }, ...more }
        })
      )
    let plan: string | undefined
    if (isDryRun || !isConfirmed) {
      const preview = yield* send({ dry_run: "true" })
      yield* print(preview, linesOf)
      if (isDryRun || (preview.changes.length === 0 && preview.missing.length === 0)) return
      if (!hasPerson() || (yield* printsJson)) return yield* wrongUsage("nothing was removed. Add --yes to go on.")
      if (!/^y(es)?$/i.test((yield* askLine("Remove the device? [y/N] ")) ?? "")) {
        return yield* Console.log("nothing was removed")
      }
      plan = preview.plan
    }
    const removal = yield* send({ plan })
    yield* print(removal, linesOf)
    if (removal.missing.length === 0) return
    return yield* exitWith(ExitCode.Unavailable, [
      "emqttd: these nodes may still have the device. Repeat the command when they are back."
    ])
  })).pipe(
    Command.withDescription(
      "Remove a stolen device: its user, certificates, access rules, connection, session, will, delayed messages and entry. Shows first what will go."
    ),
    Command.withShortDescription("Remove a stolen device with its credentials"),
    Command.withExamples([
      { command: "emqttd ctl devices remove meter-17 --dry-run" },
      { command: "emqttd ctl devices remove meter-17 --retained --ban --yes" }
    ])
  )
