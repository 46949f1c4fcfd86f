// Defines the command `emqttd rule` with its help. ruleTest.ts does the work and is loaded only when the command runs.
import { Effect } from "effect"
import { Argument, Command, Flag } from "effect/cli"
import { textFlag } from "../../../base/terminal/flags.ts"
import type { CommandHost } from "../../../manage/feature/Commands.ts"

const test = (host: CommandHost) =>
  Command.make("test", {
    topic: textFlag("topic", "TOPIC", "The topic of the message. Default: one that the rule matches"),
    payload: textFlag("payload", "TEXT", "The payload of the message"),
    payloadFile: textFlag(
      "payload-file",
      "FILE",
      "A file with the payload. It is read in the declared format of the topic"
    ),
    clientId: textFlag("client-id", "ID", "The client id of the publisher"),
    userName: textFlag("username", "NAME", "The user name of the publisher"),
    qos: Flag.Int("qos").pipe(Flag.withDescription("The QoS of the message: 0, 1 or 2"), Flag.withDefault(0)),
    fields: textFlag("fields", "JSON", "More fields, for example of an event"),
    template: textFlag("template", "TEXT", "Also print this template with the values of each result"),
    sql: Argument.String("sql").pipe(Argument.withDescription("The rule, or @FILE for a file with it"))
  }, (asked) =>
    Effect.gen(function* () {
      const { ruleTest } = yield* Effect.promise(() => import("./ruleTest.ts"))
      const declarations = asked.payloadFile === undefined ? [] : (yield* host.allSettings).settings.payloads
      yield* ruleTest({ ...asked, declarations, clientId: asked.clientId ?? "test" })
    })).pipe(
      Command.withDescription(
        "Run the SQL of a message rule on one message and print its results as JSON, one line each. No broker is needed. " +
          "An error in the rule's syntax or logic is shown with its line and column, and the exit code is 2."
      ),
      Command.withShortDescription("Run the SQL of a message rule on one message"),
      Command.withExamples([
        {
          command: `emqttd rule test 'SELECT payload.temp AS temp FROM "sensors/#"' --payload '{"temp": 21}'`,
          description: "Try a rule"
        }
      ])
    )

export const ruleCommand = (host: CommandHost) =>
  Command.make("rule").pipe(
    Command.withDescription("Test message rules"),
    Command.withSubcommands([test(host)])
  )
