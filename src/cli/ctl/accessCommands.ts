// Defines the commands `emqttd ctl users` and `emqttd ctl acl` with their help: the users and access rules in the
// node's store. accessQuestions.ts does the work and is loaded only when a command runs.
import { Effect, Option } from "effect"
import { Argument, Command, Flag } from "effect/cli"
import { ExitCode, type ExitWith, exitWith } from "../Exit.ts"
import { namedArgument } from "./namedArgument.ts"
import type { Target } from "./askNode.ts"

const condition = (name: string, metavar: string, description: string) =>
  Flag.String(name).pipe(Flag.withMetavar(metavar), Flag.withDescription(description), Flag.optional)

const number = (name: string, description: string) => Argument.Int(name).pipe(Argument.withDescription(description))

const userName = namedArgument("name", "The user name (or the client id, if auth_users.key says so)")

export const usersCommand = <R>(target: Effect.Effect<Target, ExitWith, R>) => {
  const questions = Effect.promise(() => import("./accessQuestions.ts"))
  const passwordSource = "The command asks for the password, or reads the first line of standard input"

  const list = Command.make("list", {
    limit: Flag.Int("limit").pipe(
      Flag.withMetavar("N"),
      Flag.withDescription("Show at most this many users (default 1,000, at most 10,000)"),
      Flag.optional
    ),
    after: Flag.String("after").pipe(
      Flag.withMetavar("NAME"),
      Flag.withDescription("Start after this user name"),
      Flag.optional
    )
  }, ({ after, limit }) =>
    Effect.gen(function* () {
      yield* (yield* questions).usersList(yield* target, Option.getOrUndefined(after), Option.getOrUndefined(limit))
    })).pipe(Command.withDescription("List the users in the node's store by name"))

  const add = Command.make("add", {
    name: userName,
    superuser: Flag.Boolean("superuser").pipe(
      Flag.withDescription("Allow this user everything: no access rule applies"),
      Flag.withDefault(false)
    )
  }, ({ name, superuser }) =>
    Effect.gen(function* () {
      yield* (yield* questions).userAdd(yield* target, name, superuser)
    })).pipe(
      Command.withDescription(`Add a user. ${passwordSource}.`),
      Command.withShortDescription("Add a user"),
      Command.withExamples([
        { command: "emqttd ctl users add bob" },
        { command: "emqttd ctl users add meter-17 < password.txt", description: "Read the password from a file" }
      ])
    )

  const kick = Flag.Boolean("kick").pipe(
    Flag.withDescription("Also disconnect the clients of this user"),
    Flag.withDefault(false)
  )

  const password = Command.make("password", { name: userName, kick }, ({ kick, name }) =>
    Effect.gen(function* () {
      yield* (yield* questions).userPassword(yield* target, name, kick)
    })).pipe(
      Command.withDescription(`Change the password of a user. ${passwordSource}.`),
      Command.withShortDescription("Change the password of a user")
    )

  const remove = Command.make("delete", { name: userName, kick }, ({ kick, name }) =>
    Effect.gen(function* () {
      yield* (yield* questions).userDelete(yield* target, name, kick)
    })).pipe(
      Command.withDescription(
        "Delete a user. Clients that are connected as this user stay connected, unless you add --kick."
      ),
      Command.withShortDescription("Delete a user")
    )

  return Command.make("users").pipe(
    Command.withDescription(
      `Manage the users in the node's store. The broker asks them if authentication.links has "users".`
    ),
    Command.withShortDescription("Manage the users in the node's store"),
    Command.withSubcommands([list, add, password, remove])
  )
}

/** `target` finds the node that the command asks. */
export const aclCommand = <R>(target: Effect.Effect<Target, ExitWith, R>) => {
  const questions = Effect.promise(() => import("./accessQuestions.ts"))

  const list = Command.make("list", {}, () =>
    Effect.gen(function* () {
      yield* (yield* questions).rulesList(yield* target)
    })).pipe(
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
      Argument.withDescription("Topic filters. %u stands for the user name, %c for the client id"),
      Argument.variadic()
    ),
    everyTopic: Flag.Boolean("every-topic").pipe(
      Flag.withDescription("Apply the rule to all topics, instead of topic filters"),
      Flag.withDefault(false)
    ),
    user: condition("user", "NAME", "Apply the rule only to this user"),
    client: condition("client", "ID", "Apply the rule only to this client id"),
    address: condition(
      "address",
      "NETWORK",
      "Apply the rule only to clients from this address or network, as in 10.0.0.0/8"
    ),
    listener: condition("listener", "NAME", "Apply the rule only to clients of this listener"),
    before: Flag.Int("before").pipe(
      Flag.withMetavar("NUMBER"),
      Flag.withDescription("Insert the rule before the rule with this number (default: at the end)"),
      Flag.optional
    )
  }, ({ before, everyTopic, ...rule }) =>
    Effect.gen(function* () {
      const { address, client, listener, user } = rule
      // `deny publish` with a forgotten topic would stop all publishers at once. So a rule for all topics needs an
      // explicit flag.
      if (everyTopic === rule.topics.length > 0) {
        return yield* exitWith(ExitCode.Usage, [
          everyTopic
            ? "emqttd: --every-topic takes no topic filter. Remove one of the two."
            : "emqttd: the topics are missing. Add a topic filter, or --every-topic for all topics."
        ])
      }
      yield* (yield* questions).ruleAdd(yield* target, {
        effect: rule.effect,
        action: rule.action,
        topics: rule.topics.length === 0 ? undefined : rule.topics,
        user: Option.getOrUndefined(user),
        client: Option.getOrUndefined(client),
        address: Option.getOrUndefined(address),
        listener: Option.getOrUndefined(listener)
      }, Option.getOrUndefined(before))
    })).pipe(
      Command.withDescription("Add a rule to the node's store. It applies from the next packet on."),
      Command.withShortDescription("Add a rule"),
      Command.withExamples([
        { command: "emqttd ctl acl add allow pubsub 'home/%u/#' --user bob" },
        { command: "emqttd ctl acl add deny subscribe '#' --before 1", description: "Check this rule first" },
        { command: "emqttd ctl acl add deny pubsub --every-topic", description: "Deny all that no earlier rule allows" }
      ])
    )

  const remove = Command.make(
    "remove",
    { number: number("number", "The number that `emqttd ctl acl list` shows") },
    ({ number }) =>
      Effect.gen(function* () {
        yield* (yield* questions).ruleRemove(yield* target, number)
      })
  ).pipe(Command.withDescription("Remove a rule"))

  const reload = Command.make("reload", {}, () =>
    Effect.gen(function* () {
      yield* (yield* questions).rulesReload(yield* target)
    })).pipe(
      Command.withDescription(
        "Read the files of authorization.sources again. If one has a fault, all former rules stay in force."
      ),
      Command.withShortDescription("Read the rule files again")
    )

  return Command.make("acl").pipe(
    Command.withDescription(
      `Manage the access rules in the node's store, and reload rule files. The broker checks the stored rules if authorization.sources has { type = "built_in" }.`
    ),
    Command.withShortDescription("Manage the access rules in the node's store, and reload rule files"),
    Command.withSubcommands([reload, list, add, remove])
  )
}
