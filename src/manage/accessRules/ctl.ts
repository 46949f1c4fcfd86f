// `emqttd ctl acl`: the access rules in the node's store, and the files with access rules.
import { Console, Effect, Predicate, Record } from "effect"
import { Argument, Command, Flag } from "effect/cli"
import { claimsOfPairs, pairsOfClaims } from "../../access/rules/claimPairs.ts"
import { describeRule } from "../../access/rules/describeRule.ts"
import { InputError } from "../../base/std/InputError.ts"
import { hasPerson } from "../../base/terminal/askLine.ts"
import { ExitCode, exitWith } from "../../base/terminal/Exit.ts"
import { choiceFlag, numberFlag, requiredFlag, switchFlag, textFlag } from "../../base/terminal/flags.ts"
import { aligned, plain } from "../../base/terminal/render.ts"
import { enableCommand, enableFlag, offerActivation } from "../activation/ctl.ts"
import { ask, askAndPrint, inHelp, print, wrongUsage } from "../ctl/subcommand.ts"
import {
  asksPerson,
  confirmCosts,
  costLines,
  dryRunLines,
  previewAndChange,
  type PreviewFlags,
  previewFlags,
  previewIn,
  withResponse
} from "../preview/ctl.ts"
import type { KeptRule, RuleChange } from "./api.ts"

type Json = KeptRule["rule"][string]

const shown = (value: Json): string => plain(typeof value === "string" ? value : JSON.stringify(value))

/** An import names hundreds of users in one access rule. `--json` has all of them. */
const shownList = (value: Json): string =>
  Array.isArray(value) && value.length > 20 ? `${shown(value.slice(0, 3))} and ${value.length - 3} more` : shown(value)

/** The conditions that a client has to meet, such as its user name. */
const conditions = (rule: KeptRule["rule"]): string =>
  Object.entries(rule)
    .filter(([key]) => key !== "effect" && key !== "action" && key !== "topics")
    .flatMap(([key, value]) =>
      key === "claims"
        ? pairsOfClaims(value).map((pair) => `claim:${plain(pair)}`)
        : `${plain(key)}=${shownList(value)}`
    )
    .join(" ") || "all"

const topicsOf = (topics: Json | undefined): string =>
  topics === undefined ? "all topics" : (Array.isArray(topics) ? topics : [topics]).map(shown).join(" ")

const ruleLines = (rules: ReadonlyArray<KeptRule>): ReadonlyArray<string> =>
  rules.length === 0 ? ["no rules"] : aligned([
    ["RULE", "EFFECT", "ACTION", "CLIENTS", "TOPICS"],
    ...rules.map(({ number, rule }) => [
      String(number),
      shown(rule["effect"] ?? ""),
      shown(rule["action"] ?? "pubsub"),
      conditions(rule),
      topicsOf(rule["topics"])
    ])
  ]).concat(rules.flatMap(neverApplies))

const neverApplies = ({ covered_by: by, number }: KeptRule): ReadonlyArray<string> =>
  by === undefined ? [] : [`warning: rule ${number} never applies, because rule ${by.join(" or ")} decides first`]

/** Names the rules that a change has made useless. */
const warnOfCovered = Effect.fnUntraced(function* (before: ReadonlyArray<KeptRule>) {
  const known = new Set(before.flatMap(neverApplies))
  for (const line of (yield* listed).flatMap(neverApplies)) {
    if (!known.has(line)) yield* Console.error(`emqttd: ${line}`)
  }
})

const listed = ask((api) => api.rules.list())

const numberArgument = Argument.Int("number").pipe(
  Argument.withDescription("The number that `emqttd ctl acl list` shows")
)

const claimFlag = (description: string) => requiredFlag("claim", "NAME=VALUE", description).pipe(Flag.atLeast(0))

/** Returns undefined without a flag. */
const claimsOf = (pairs: ReadonlyArray<string>) => {
  const claims = pairs.length === 0 ? undefined : claimsOfPairs(pairs)
  return claims instanceof InputError ? wrongUsage(`--claim: ${claims.reason}.`) : Effect.succeed(claims)
}

const list = Command.make("list", {}, () => askAndPrint((api) => api.rules.list(), ruleLines)).pipe(
  Command.withDescription("List the rules in the order in which the broker checks them, each with its number")
)

const add = Command.make("add", {
  effect: Argument.Literals("effect", ["allow", "deny"]).pipe(
    Argument.withDescription("Whether the rule allows or denies")
  ),
  action: Argument.Literals("action", ["publish", "subscribe", "pubsub"]).pipe(
    Argument.withDescription("Whether the rule applies to publish, subscribe or both")
  ),
  topics: Argument.String("topic").pipe(
    Argument.withDescription(
      "Topic filters. %u stands for the user name, %c for the client id, ${claim:NAME} for a claim"
    ),
    Argument.variadic()
  ),
  everyTopic: switchFlag("every-topic", "Apply the rule to all topics, instead of topic filters"),
  user: textFlag("user", "NAME", "Apply the rule only to this user"),
  client: textFlag("client", "ID", "Apply the rule only to this client id"),
  address: textFlag(
    "address",
    "NETWORK",
    "Apply the rule only to clients from this address or network, as in 10.0.0.0/8"
  ),
  listener: textFlag("listener", "NAME", "Apply the rule only to clients of this listener"),
  tenant: textFlag("tenant", "TENANT", `Apply the rule only to clients of this tenant; "*" means every tenant`),
  binding: switchFlag(
    "binding",
    "With deny and --tenant: bind everybody in the tenant, also its superusers and API keys"
  ),
  claim: claimFlag("Apply the rule only to tokens with this claim. Repeat it for further claims, or for other values"),
  before: numberFlag("before", "NUMBER", "Insert the rule before the rule with this number (default: at the end)"),
  enable: enableFlag,
  ...previewFlags
}, ({ before, binding, claim, enable, everyTopic, isConfirmed, isDryRun, ...fields }) =>
  Effect.gen(function* () {
    // `deny publish` with a forgotten topic would stop all publishers at once. So a rule for all topics needs an
    // explicit flag.
    if (everyTopic === fields.topics.length > 0) {
      return yield* exitWith(ExitCode.Usage, [
        everyTopic
          ? "emqttd: --every-topic takes no topic filter. Remove one of the two."
          : "emqttd: the topics are missing. Add a topic filter, or --every-topic for all topics."
      ])
    }
    const claims = yield* claimsOf(claim)
    const rule = Record.filter(
      { ...fields, binding: binding || undefined, claims, topics: everyTopic ? undefined : fields.topics },
      Predicate.isNotUndefined
    )
    const former = yield* listed
    const added = yield* previewAndChange({ isConfirmed, isDryRun }, ({ confirm, dry_run }) =>
      ask((api) => api.rules.add({ payload: { rule, before }, query: { confirm, dry_run } })))
    if (added === undefined) {
      return
    }
    const hint = added.asked || enable || hasPerson()
      ? ""
      : `. It has no effect yet: add { type = "built_in" } to authorization.sources`
    yield* print(added, () => [`added: rule ${added.number}${hint}`, ...costLines(added)])
    yield* warnOfCovered(former)
    yield* offerActivation("rules", enable)
  })).pipe(
    Command.withDescription("Add a rule to the node's store. It applies from the next packet on."),
    Command.withShortDescription("Add a rule"),
    Command.withExamples([
      { command: "emqttd ctl acl add allow pubsub 'home/%u/#' --user bob" },
      { command: "emqttd ctl acl add allow subscribe 'sites/${claim:groups}/#' --claim realm_access.roles=operator" },
      { command: "emqttd ctl acl add deny subscribe '#' --before 1", description: "Check this rule first" },
      { command: "emqttd ctl acl add deny publish 'firmware/#' --tenant '*' --binding", description: "Reserve topics" },
      { command: "emqttd ctl acl add deny pubsub --every-topic", description: "Deny all that no earlier rule allows" }
    ])
  )

const changeRule = (flags: PreviewFlags, number: number, payload: RuleChange) =>
  previewAndChange(
    flags,
    ({ confirm, dry_run }) =>
      ask((api) => api.rules.change({ params: { number }, payload, query: { confirm, dry_run } }))
  )

const edit = Command.make("edit", {
  number: numberArgument,
  topics: Argument.String("topic").pipe(Argument.withDescription("The new topic filters"), Argument.variadic()),
  everyTopic: switchFlag("every-topic", "Apply the rule to all topics, instead of topic filters"),
  effect: choiceFlag("effect", ["allow", "deny"], "Set whether the rule allows or denies"),
  action: choiceFlag("action", ["publish", "subscribe", "pubsub"], "Set what the rule applies to"),
  user: textFlag("user", "NAME", `Apply the rule only to this user; "" removes the condition`),
  client: textFlag("client", "ID", `Apply the rule only to this client id; "" removes the condition`),
  address: textFlag("address", "NETWORK", `Apply the rule only to this address or network; "" removes the condition`),
  listener: textFlag("listener", "NAME", `Apply the rule only to this listener; "" removes the condition`),
  tenant: textFlag("tenant", "TENANT", `Apply the rule only to this tenant; "" removes the condition`),
  claim: claimFlag(`Apply the rule only to tokens with these claims, in place of its former ones; "" removes them`),
  ...previewFlags
}, ({ claim, everyTopic, isConfirmed, isDryRun, number, topics, ...fields }) =>
  Effect.gen(function* () {
    if (everyTopic && topics.length > 0) return yield* wrongUsage("--every-topic takes no topic filter.")
    const newTopics = everyTopic ? "" : topics.length > 0 ? topics : undefined
    const claims = claim.length === 1 && claim[0] === "" ? "" : yield* claimsOf(claim)
    const given = Record.filter({ ...fields, claims, topics: newTopics }, Predicate.isNotUndefined)
    if (Record.isEmptyRecord(given)) return yield* wrongUsage("nothing to change. Give a topic filter or a flag.")
    const former = yield* listed
    const expected = former.find((one) => one.number === number)?.rule ?? {}
    const rule = Record.filter<string, Json>({ ...expected, ...given }, (value) => value !== "")
    const changed = yield* changeRule({ isConfirmed, isDryRun }, number, { rule, expected })
    if (changed === undefined) return
    yield* print(changed, () => [
      `was: rule ${number}: ${plain(describeRule(expected))}`,
      `now: rule ${changed.number}: ${plain(describeRule(rule))}`,
      ...costLines(changed)
    ])
    yield* warnOfCovered(former)
  })).pipe(
    Command.withDescription("Change parts of a rule in one step. The rule keeps its position and gets a new number."),
    Command.withShortDescription("Change a rule"),
    Command.withExamples([{ command: "emqttd ctl acl edit 3 'plant/+/set' --action publish" }])
  )

const move = Command.make("move", {
  number: numberArgument,
  before: numberFlag("before", "NUMBER", "Move the rule before the rule with this number"),
  last: switchFlag("last", "Move the rule to the end"),
  ...previewFlags
}, ({ before, last, number, ...flags }) =>
  Effect.gen(function* () {
    if (last === (before !== undefined)) return yield* wrongUsage("give either --before NUMBER or --last.")
    const former = yield* listed
    const moved = yield* changeRule(flags, number, { before: before ?? null })
    if (moved === undefined) return
    const back = moved.was_before === null ? "--last" : `--before ${moved.was_before}`
    yield* print(
      moved,
      () => [`moved: rule ${moved.number}. To undo: emqttd ctl acl move ${moved.number} ${back}`, ...costLines(moved)]
    )
    yield* warnOfCovered(former)
  })).pipe(
    Command.withDescription("Move a rule to another position in one step"),
    Command.withExamples([{ command: "emqttd ctl acl move 7 --before 2" }])
  )

const remove = Command.make(
  "remove",
  { number: numberArgument, ...previewFlags },
  ({ number, ...flags }) =>
    Effect.gen(function* () {
      const done = yield* previewAndChange(flags, ({ confirm, dry_run }) =>
        ask((api) =>
          previewIn(api.rules.remove({ params: { number }, query: { confirm, dry_run }, ...withResponse }))
        ))
      if (done) yield* print({ removed: number, ...done }, () => [`removed: rule ${number}`, ...costLines(done)])
    })
).pipe(Command.withDescription("Remove a rule"))

const reload = Command.make("reload", previewFlags, (flags) =>
  Effect.gen(function* () {
    if (flags.isDryRun) return yield* askAndPrint((api) => api.rules.previewReload(), dryRunLines)
    // The reload itself reports an error in a file, and it also works on a node that has no previews.
    const foresee = ask((api) => Effect.orElseSucceed(api.rules.previewReload(), () => ({ preview: undefined })))
    if (yield* asksPerson(flags)) yield* confirmCosts(() => foresee)
    const { preview } = yield* foresee
    yield* ask((api) => api.rules.reload())
    yield* print({ reloaded: true, preview }, () => ["access rules read again", ...costLines({ preview })])
  })).pipe(
    Command.withDescription(
      "Read the files of authorization.sources again. If one has an error, all former rules stay in force."
    ),
    Command.withShortDescription("Read the rule files again")
  )

export const aclCommand = Command.make("acl").pipe(
  Command.withDescription(
    `Manage the access rules in the node's store, and reload rule files. The broker checks the stored rules if authorization.sources has { type = "built_in" }.`
  ),
  Command.withShortDescription("Manage the access rules in the node's store, and reload rule files"),
  Command.withSubcommands([
    reload,
    list,
    add,
    edit,
    move,
    remove,
    enableCommand("rules", "Apply the stored access rules")
  ]),
  inHelp("Access", 2)
)
