// Defines the commands `emqttd ctl clients`, `sessions` and `subscriptions` with their help. lists.ts, clientQuestions.ts
// and questions.ts do the work and are loaded only when a command runs.
import { Effect } from "effect"
import { Command, Flag } from "effect/cli"
import { clientsSorts } from "../../manage/clients/api.ts"
import { subscriptionsSorts } from "../../manage/subscriptions/api.ts"
import { sessionsSorts } from "../../manage/sessions/api.ts"
import type { ExitWith } from "../Exit.ts"
import type { Target } from "./askNode.ts"
import { given, listFlags, numberFlag, sortFlag, textFlag } from "./listFlags.ts"
import { namedArgument } from "./namedArgument.ts"

const lists = Effect.promise(() => import("./lists.ts"))
const questions = Effect.promise(() => import("./clientQuestions.ts"))
const clientId = namedArgument("client-id", "The id of the client")
const user = textFlag("user", "NAME", "Show only clients with this user name")

export const clientsCommand = <R>(target: Effect.Effect<Target, ExitWith, R>) => {
  const list = Command.make("list", {
    ...listFlags,
    sort: sortFlag(clientsSorts),
    user,
    address: textFlag("address", "NETWORK", "Show only clients from this address or network, as in 10.0.0.0/8"),
    listener: textFlag("listener", "NAME", "Show only clients of this listener"),
    protocol: numberFlag("protocol", "LEVEL", "Show only clients with this protocol: 3 (MQTT 3.1), 4 (3.1.1) or 5")
  }, (flags) =>
    Effect.gen(function* () {
      const { user, ...query } = given(flags)
      yield* (yield* lists).clientsList(yield* target, { ...query, user_name: user })
    })).pipe(
      Command.withDescription(
        "List the connected clients with user, address, and the number of messages that wait for them"
      ),
      Command.withExamples([
        { command: "emqttd ctl clients list", description: "Show the first thousand" },
        { command: "emqttd ctl clients list --sort owed --order desc --limit 10", description: "Find slow clients" },
        { command: "emqttd ctl clients list --limit 10000 --json", description: "Print JSON for a program" }
      ])
    )

  const show = Command.make("show", { clientId }, ({ clientId }) =>
    Effect.gen(function* () {
      yield* (yield* questions).clientShow(yield* target, clientId)
    })).pipe(
      Command.withDescription(
        "Show the details of a client: connection, session, subscriptions, waiting messages, will and latest events. Also works while it is away."
      ),
      Command.withShortDescription("Show the details of a client"),
      Command.withExamples([{ command: "emqttd ctl clients show meter-17" }])
    )

  const kick = Command.make("kick", {
    clientId: namedArgument("client-id", "The id of the client to disconnect")
  }, ({ clientId }) =>
    Effect.gen(function* () {
      const { kick } = yield* Effect.promise(() => import("./questions.ts"))
      yield* kick(yield* target, clientId)
    })).pipe(
      Command.withDescription("Disconnect a client. Its session stays. An MQTT 5 client gets DISCONNECT 0x98."),
      Command.withShortDescription("Disconnect a client"),
      Command.withExamples([{ command: "emqttd ctl clients kick meter-17" }])
    )

  return Command.make("clients").pipe(
    Command.withDescription("List, show and disconnect clients"),
    Command.withSubcommands([list, show, kick])
  )
}

export const sessionsCommand = <R>(target: Effect.Effect<Target, ExitWith, R>) => {
  const list = Command.make("list", {
    ...listFlags,
    sort: sortFlag(sessionsSorts),
    user,
    connected: Flag.Literals("connected", ["true", "false"]).pipe(
      Flag.withDescription("Show only sessions of clients that are connected, or only of those that are away"),
      Flag.optional
    )
  }, (flags) =>
    Effect.gen(function* () {
      const { user, ...query } = given(flags)
      yield* (yield* lists).sessionsList(yield* target, { ...query, user_name: user })
    })).pipe(
      Command.withDescription("List the sessions with their end and the number of messages that wait in them"),
      Command.withExamples([{
        command: "emqttd ctl sessions list --connected false --sort owed --order desc",
        description: "Find absent clients for which many messages wait"
      }])
    )

  const show = Command.make("show", { clientId }, ({ clientId }) =>
    Effect.gen(function* () {
      yield* (yield* questions).clientShow(yield* target, clientId)
    })).pipe(Command.withDescription("Show a session, like `emqttd ctl clients show`"))

  const remove = Command.make("delete", { clientId }, ({ clientId }) =>
    Effect.gen(function* () {
      yield* (yield* questions).sessionDelete(yield* target, clientId)
    })).pipe(
      Command.withDescription(
        "End a session: its subscriptions and waiting messages are deleted, its will is published, and its client is disconnected."
      ),
      Command.withShortDescription("End a session and delete its messages"),
      Command.withExamples([{ command: "emqttd ctl sessions delete meter-17" }])
    )

  return Command.make("sessions").pipe(
    Command.withDescription("List, show and end sessions, also of clients that are away"),
    Command.withSubcommands([list, show, remove])
  )
}

export const subscriptionsCommand = <R>(target: Effect.Effect<Target, ExitWith, R>) => {
  const filter = namedArgument("topic-filter", "The topic filter, with the mount point of the client if it has one")

  const list = Command.make("list", {
    ...listFlags,
    sort: sortFlag(subscriptionsSorts),
    client: textFlag("client", "ID", "Show only subscriptions of this client"),
    topic: textFlag("topic", "FILTER", "Show only subscriptions with exactly this filter"),
    qos: numberFlag("qos", "QOS", "Show only subscriptions with this QoS"),
    group: textFlag("group", "NAME", "Show only members of this shared group")
  }, (flags) =>
    Effect.gen(function* () {
      const { client, topic, ...query } = given(flags)
      yield* (yield* lists).subscriptionsList(yield* target, { ...query, client_id: client, topic_filter: topic })
    })).pipe(
      Command.withDescription("List the subscriptions. --prefix and --search apply to the topic filter."),
      Command.withExamples([{ command: "emqttd ctl subscriptions list --client meter-17" }])
    )

  const add = Command.make("add", {
    clientId,
    filter,
    qos: Flag.Int("qos").pipe(
      Flag.withMetavar("QOS"),
      Flag.withDescription("The highest QoS of the messages"),
      Flag.filter((qos) => qos >= 0 && qos <= 2, () => "--qos has to be 0, 1 or 2"),
      Flag.withDefault(0)
    )
  }, ({ clientId, filter, qos }) =>
    Effect.gen(function* () {
      const payload = { client_id: clientId, topic_filter: filter, qos: qos as 0 | 1 | 2 }
      yield* (yield* questions).subscriptionAdd(yield* target, payload)
    })).pipe(
      Command.withDescription(
        "Subscribe a client, as if it had asked for it. Its access rules do not apply until it connects again or the rules change."
      ),
      Command.withShortDescription("Subscribe a client"),
      Command.withExamples([{ command: "emqttd ctl subscriptions add meter-17 'commands/#' --qos 1" }])
    )

  const remove = Command.make("delete", { clientId, filter }, ({ clientId, filter }) =>
    Effect.gen(function* () {
      yield* (yield* questions).subscriptionDelete(yield* target, clientId, filter)
    })).pipe(Command.withDescription("Unsubscribe a client"))

  return Command.make("subscriptions").pipe(
    Command.withDescription("List subscriptions, and subscribe and unsubscribe clients"),
    Command.withSubcommands([list, add, remove])
  )
}
