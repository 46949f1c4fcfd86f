// `emqttd ctl subscriptions`.
import { Effect } from "effect"
import { Command, Flag } from "effect/cli"
import {
  listFlags,
  namedArgument,
  numberFlag,
  onlyTenant,
  sortFlag,
  tenantOfClient,
  textFlag
} from "../../base/terminal/flags.ts"
import { plain } from "../../base/terminal/render.ts"
import { clientId, withheldText } from "../clients/ctl.ts"
import { ask, askAndPrint, askForPage, inHelp, print } from "../ctl/subcommand.ts"
import { costLines, previewAndChange, previewFlags, previewIn, withResponse } from "../preview/ctl.ts"

const list = Command.make("list", {
  ...listFlags,
  tenant: onlyTenant,
  sort: sortFlag(["client_id", "topic_filter"]),
  client_id: textFlag("client", "ID", "Show only subscriptions of this client"),
  topic_filter: textFlag("topic", "FILTER", "Show only subscriptions with exactly this filter"),
  qos: numberFlag("qos", "QOS", "Show only subscriptions with this QoS"),
  group: textFlag("group", "NAME", "Show only members of this shared group")
}, (query) =>
  askForPage((api) => api.subscriptions.list({ query }), {
    field: "subscriptions",
    tenantAfter: 1,
    headings: ["CLIENT ID", "TOPIC FILTER", "QOS"],
    cells: ({ client_id, qos, topic_filter, withheld }) => [
      plain(client_id),
      plain(topic_filter),
      withheld === undefined ? String(qos) : `${qos}, ${withheldText(withheld)}`
    ]
  })).pipe(
    Command.withDescription("List the subscriptions. --prefix and --search apply to the topic filter."),
    Command.withExamples([{ command: "emqttd ctl subscriptions list --client meter-17" }])
  )

const waiting = Command.make(
  "waiting",
  { ...listFlags, tenant: onlyTenant },
  (query) =>
    askForPage((api) => api.subscriptions.waiting({ query }), {
      field: "groups",
      headings: ["GROUP", "MESSAGES", "BYTES", "MEMBERS", "CONNECTED"],
      cells: ({ bytes, connected, members, messages, topic_filter }) => [
        plain(topic_filter),
        ...[messages, bytes, members, connected].map(String)
      ]
    })
).pipe(Command.withDescription("List the shared groups for which messages wait"))

const subscription = {
  client_id: clientId,
  tenant: tenantOfClient,
  topic_filter: namedArgument("topic-filter", "The topic filter, with the mount point of the client if it has one")
}

const add = Command.make("add", {
  ...subscription,
  qos: Flag.Int("qos").pipe(
    Flag.withMetavar("QOS"),
    Flag.withDescription("The highest QoS of the messages"),
    Flag.filter((qos) => qos >= 0 && qos <= 2, () => "--qos has to be 0, 1 or 2"),
    Flag.withDefault(0),
    Flag.map((qos) => qos as 0 | 1 | 2)
  )
}, (payload) =>
  askAndPrint((api) => api.subscriptions.add({ payload }), ({ client_id, qos, topic_filter }) => [
    `subscribed: ${plain(client_id)} to ${plain(topic_filter)} with QoS ${qos}`
  ])).pipe(
    Command.withDescription(
      "Subscribe a client, as if it had asked for it. Its access rules do not apply until it connects again or the rules change."
    ),
    Command.withShortDescription("Subscribe a client"),
    Command.withExamples([{ command: "emqttd ctl subscriptions add meter-17 'commands/#' --qos 1" }])
  )

const remove = Command.make(
  "delete",
  { ...subscription, ...previewFlags },
  ({ isConfirmed, isDryRun, ...deleted }) =>
    Effect.gen(function* () {
      const done = yield* previewAndChange({ isConfirmed, isDryRun }, ({ confirm, dry_run }) =>
        ask((api) =>
          previewIn(api.subscriptions.remove({ query: { ...deleted, confirm, dry_run }, ...withResponse }))
        ))
      if (done === undefined) return
      yield* print(
        { deleted, ...done },
        () => [`unsubscribed: ${plain(deleted.client_id)} from ${plain(deleted.topic_filter)}`, ...costLines(done)]
      )
    })
).pipe(Command.withDescription("Unsubscribe a client"))

export const subscriptionsCommand = Command.make("subscriptions").pipe(
  Command.withDescription("List subscriptions, and subscribe and unsubscribe clients"),
  Command.withSubcommands([list, waiting, add, remove]),
  inHelp("Clients", 3)
)
