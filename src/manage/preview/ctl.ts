// The dialogue of `emqttd ctl` around a change. A person at a terminal sees the preview, and confirms a change that
// deletes data or locks somebody out. A script is not asked, and gets the preview with the result.
import { Console, Effect, Predicate } from "effect"
import type { HttpClientResponse } from "effect/http"
import packageJson from "../../../package.json" with { type: "json" }
import { readRoundedJson } from "../../base/platform/json/readJson.ts"
import { askLine, hasPerson } from "../../base/terminal/askLine.ts"
import { ExitCode, type ExitWith, exitWith } from "../../base/terminal/Exit.ts"
import { switchFlag } from "../../base/terminal/flags.ts"
import { plain } from "../../base/terminal/render.ts"
import { ask, nodeClient, print, printsJson, type Target } from "../ctl/subcommand.ts"
import type { DryRun, Preview } from "./schemas.ts"
import { costsHaveGrown, exceeds, previewHeader, previewLines } from "./Preview.ts"

export const previewFlags = {
  isDryRun: switchFlag("dry-run", "Only say what would happen"),
  isConfirmed: switchFlag("yes", "Do not ask")
}

export interface PreviewFlags {
  readonly isDryRun: boolean
  readonly isConfirmed: boolean
}

/** The parameters that make a request a dry run, or tie it to one. Each endpoint takes `confirm` or `as_of`. */
interface Step {
  readonly dry_run?: "true"
  readonly confirm?: string
  readonly as_of?: string | undefined
}

interface Previewed {
  readonly preview?: Preview | undefined
}

export const costLines = ({ preview }: Previewed): ReadonlyArray<string> => previewLines(preview).map(plain)

export const dryRunLines = (response: Previewed): ReadonlyArray<string> => [
  "dry run: nothing was changed",
  ...costLines(response)
]

/** The socket of another version may ignore a parameter that it does not know, and would then make the change. */
const requireDryRuns = Effect.gen(function* () {
  if ((yield* nodeClient).url !== undefined) return
  const { version } = yield* ask((api) => api.node.status())
  if (version === packageJson.version) return
  return yield* exitWith(ExitCode.Refused, [
    `emqttd: the node still runs version ${plain(version)}, so this command cannot show a preview. ` +
    "Restart the node, or make the change with --yes and without --dry-run."
  ])
})

/** Asks until the person has confirmed what the change costs at present. Returns the step that makes the change. */
export const confirmCosts = Effect.fnUntraced(
  function* (dryRun: (step: Step) => Effect.Effect<Previewed, ExitWith, Target>) {
    let { preview } = yield* dryRun({ dry_run: "true" })
    while (preview?.needs_confirmation === true) {
      const { as_of, confirm } = preview
      const answer = yield* askLine(
        ["This change:", ...costLines({ preview }).map((line) => `  ${line}`), "Go on? [y/N] "].join("\n")
      )
      if (!/^y(es)?$/i.test(answer ?? "")) return yield* exitWith(ExitCode.Refused, ["emqttd: nothing was changed"])
      const present = (yield* dryRun({ dry_run: "true", as_of })).preview
      if (present === undefined || !exceeds(present, confirm)) break
      yield* Console.error(costsHaveGrown)
      preview = present
    }
    return preview === undefined ? {} : { confirm: preview.confirm, as_of: preview.as_of }
  }
)

export const asksPerson = ({ isConfirmed, isDryRun }: PreviewFlags) =>
  Effect.map(printsJson, (isJson) => !isDryRun && !isConfirmed && !isJson && hasPerson())

/**
 * Returns the response to the change, or to its dry run if the flags want only that. `isDryRunKnown` says that the nodes
 * of all versions know the dry run of this endpoint.
 */
export const withPreview = Effect.fnUntraced(
  function* <A extends Previewed>(
    flags: PreviewFlags,
    send: (step: Step) => Effect.Effect<A, ExitWith, Target>,
    { isDryRunKnown = false } = {}
  ) {
    const asks = yield* asksPerson(flags)
    if ((asks || flags.isDryRun) && !isDryRunKnown) yield* requireDryRuns
    return yield* send(flags.isDryRun ? { dry_run: "true" } : asks ? yield* confirmCosts(send) : {})
  }
)

/** For a command that has more to do after its change. Prints a dry run, and then returns undefined. */
export const previewAndChange = Effect.fnUntraced(
  function* <A extends Previewed>(flags: PreviewFlags, send: (step: Step) => Effect.Effect<A, ExitWith, Target>) {
    const response = yield* withPreview(flags, send)
    if (!flags.isDryRun) return response as Exclude<A, DryRun>
    yield* print({ dry_run: true, preview: response.preview }, dryRunLines)
    return undefined
  }
)

export const withResponse = { responseMode: "decoded-and-response" } as const

/** Takes the result of a request with `withResponse` to an endpoint that declares `previewedChange`. */
export const previewIn = <E>(
  request: Effect.Effect<readonly [Previewed | void, HttpClientResponse.HttpClientResponse], E>
): Effect.Effect<Previewed, E> =>
  Effect.map(request, ([body, { headers }]) => {
    const preview = readRoundedJson(headers[previewHeader] ?? "null")
    return body ?? { preview: Predicate.hasProperty(preview, "costs") ? preview as Preview : undefined }
  })
