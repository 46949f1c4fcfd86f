// The subcommands `emqttd ctl users enable` and `emqttd ctl acl enable`, and the question that follows `add`.
// Settings change only after a "yes" in a terminal, or with a flag that says so.
import { Console, Effect, Option } from "effect"
import { Command } from "effect/cli"
import { askLine, hasPerson } from "../../base/terminal/askLine.ts"
import { ExitCode, exitWith } from "../../base/terminal/Exit.ts"
import { switchFlag } from "../../base/terminal/flags.ts"
import { printNotice } from "../../base/terminal/printNotice.ts"
import { plain } from "../../base/terminal/render.ts"
import { ask, print, printsJson } from "../ctl/subcommand.ts"
import { tenantEndpoints } from "../ctl/tenantEndpoints.ts"
import { costLines } from "../preview/ctl.ts"
import type { Activation, Subject } from "./api.ts"

const words = {
  users: {
    command: "emqttd ctl users enable",
    inactive: 'the password has no effect yet, because authentication.links does not contain "users"',
    question: "Let these users log in?",
    active: "the stored users can log in"
  },
  rules: {
    command: "emqttd ctl acl enable",
    inactive: "the broker does not ask the stored access rules yet",
    question: "Apply the stored access rules?",
    active: "the stored access rules apply"
  }
} as const

/** A script may have inherited a terminal at which nobody sits. */
const timeout = "30 seconds"

const consequenceLines = ({ consequences }: Activation) => consequences.map((line) => `  ${plain(line)}`)

const obstacleLines = ({ obstacle, toml }: Activation) =>
  obstacle === undefined ? [] : [`emqttd: ${plain(obstacle)}`, ...toml.trimEnd().split("\n").map((line) => `  ${line}`)]

const canAsk = Effect.map(printsJson, (isJson) => !isJson && hasPerson())

const confirm = Effect.fnUntraced(function* (subject: Subject, activation: Activation) {
  const dryRun = yield* ask((api) => api.config.change({ payload: { ...activation.change, dry_run: true } }))
  const answer = yield* askLine([
    "This changes who may do what:",
    ...consequenceLines(activation),
    ...costLines(dryRun).map((line) => `  ${line}`),
    `${words[subject].question} [y/N] `
  ].join("\n"))
  return /^y(es)?$/i.test(answer ?? "")
})

/** Returns the new revision. */
const activate = Effect.fnUntraced(function* (activation: Activation) {
  if (activation.obstacle !== undefined) return yield* exitWith(ExitCode.Refused, obstacleLines(activation))
  const { nodes, preview, revision } = yield* ask((api) => api.config.change({ payload: activation.change }))
  const faults = nodes.flatMap(({ faults, node }) => faults.map((error) => plain(`emqttd: ${node}: ${error}`)))
  if (nodes.some(({ state }) => state === "failed")) return yield* exitWith(ExitCode.Refused, faults)
  for (const error of faults) yield* Console.error(error)
  for (const line of costLines({ preview })) printNotice(line)
  return revision
})

export const enableFlag = switchFlag("enable", "Also change the settings so that it takes effect, without a question")

/** Runs after a user or a certificate was added without a tenant. The list fails for a tenant's own login. */
export const warnWithoutTenant = Effect.gen(function* () {
  const page = yield* ask((api) =>
    Effect.orElseSucceed(tenantEndpoints(api).list({ query: { limit: 0 } }), () => undefined)
  )
  if (page === undefined || page.total === 0) return
  const reach = "a client without a tenant can use the topics of all tenants, unless access rules forbid that"
  printNotice(`warning: ${reach}. Add the device of a customer with --tenant`, "warning")
})

/** Runs after a user or an access rule was added. `isConfirmed` is the value of `enableFlag`. */
export const offerActivation = Effect.fnUntraced(function* (subject: Subject, isConfirmed: boolean, tenant?: string) {
  const { active, command, inactive } = words[subject]
  if (subject === "users" && tenant === undefined) yield* warnWithoutTenant
  // The request fails for a tenant's own login. That matters only if the caller wants the change.
  const activation = yield* ask((api) =>
    Effect.catch(api.activation[subject](), (error) => isConfirmed ? Effect.fail(error) : Effect.undefined)
  )
  if (activation === undefined || activation.active) return
  if (tenant !== undefined && activation.active_for_tenants === true && !isConfirmed) return
  const mayAsk = activation.obstacle === undefined && (yield* canAsk)
  const answer = Effect.map(
    Effect.timeoutOption(confirm(subject, activation), timeout),
    Option.getOrElse(() => false)
  )
  if (isConfirmed || (mayAsk && (yield* answer))) {
    yield* activate(activation)
    return printNotice([active, ...isConfirmed ? consequenceLines(activation) : []].join("\n"))
  }
  const advice = activation.obstacle === undefined ? [`To change that, run: ${command}`] : obstacleLines(activation)
  printNotice([`emqttd: ${inactive}`, ...advice].join("\n"))
})

/** `advice` names the command that the user may have meant instead. */
export const enableCommand = (subject: Subject, description: string, advice: ReadonlyArray<string> = []) =>
  Command.make("enable", { yes: switchFlag("yes", "Do not ask") }, ({ yes }) =>
    Effect.gen(function* () {
      const { active } = words[subject]
      const activation = yield* ask((api) => api.activation[subject]())
      const { change, consequences, obstacle } = activation
      if (activation.active) {
        yield* print({ changed: false, revision: change.revision, consequences }, () => [`${active} already`])
        return advice.forEach((line) => printNotice(line))
      }
      const needsAnswer = !yes && obstacle === undefined
      if (needsAnswer && !(yield* canAsk)) {
        return yield* exitWith(ExitCode.Usage, [
          "emqttd: add --yes to confirm this:",
          ...consequenceLines(activation),
          ...advice
        ])
      }
      if (needsAnswer && !(yield* confirm(subject, activation))) {
        return yield* exitWith(ExitCode.Refused, ["emqttd: nothing was changed", ...advice])
      }
      const revision = yield* activate(activation)
      yield* print(
        { changed: true, revision, consequences },
        () => [active, ...yes ? consequenceLines(activation) : []]
      )
    })).pipe(
      Command.withDescription(
        [description, "The command says what that means for clients, and asks first", ...advice].join(". ")
      ),
      Command.withShortDescription(description)
    )
