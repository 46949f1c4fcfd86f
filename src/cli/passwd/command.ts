// Defines the command `emqttd passwd` with its help. passwd.ts does the work and is loaded only when the command runs.
// Exit code 0 on success, 1 for an unknown user, 2 for wrong usage, 74 if the file cannot be read or written, 78 if it
// has errors.
import { Effect } from "effect"
import { Argument, Command, Flag } from "effect/cli"
import { algorithms } from "../../access/authentication/passwords/PasswordHash.ts"
import { numberFlag, optionalArgument, switchFlag } from "../../base/terminal/flags.ts"

export const passwdCommand = Command.make("passwd", {
  generate: switchFlag("generate", "Make a random password and print it once. Devices log in much faster with it"),
  remove: switchFlag("delete", "Delete the user from the file").pipe(Flag.withAlias("D")),
  batch: switchFlag("batch", "Take the password from the command line. Other users of this machine can see it there.")
    .pipe(Flag.withAlias("b")),
  superuser: switchFlag("superuser", "Allow this user everything: no access rule applies"),
  algorithm: Flag.Literals("algorithm", algorithms).pipe(
    Flag.withMetavar("NAME"),
    Flag.withDescription(
      "Hash the password with this algorithm (default pbkdf2-sha256). Choose mosquitto for a file that Mosquitto 2 can read."
    ),
    Flag.withDefault("pbkdf2-sha256" as const)
  ),
  iterations: numberFlag(
    "iterations",
    "N",
    "Set the number of PBKDF2 iterations, from 1,000 to 10,000,000 (default 100,000)"
  ),
  file: Argument.String("file").pipe(
    Argument.withDescription("The password file. It is created if it does not exist.")
  ),
  user: Argument.String("user").pipe(Argument.withDescription("The user name")),
  password: optionalArgument("password", "The password, only with -b")
}, (asked) =>
  Effect.gen(function* () {
    const { passwd } = yield* Effect.promise(() => import("./passwd.ts"))
    yield* passwd(asked)
  })).pipe(
    Command.withDescription(
      "Set the password of a user in a password file, or delete the user. " +
        '--generate prints USER:PASSWORD, and with the user "-" it does so for each line of standard input. ' +
        "Without --generate, the command asks for the password, or reads it from standard input. " +
        "A running broker reads the file again after emqttd ctl reload."
    ),
    Command.withShortDescription("Set the password of a user in a password file, or delete the user"),
    Command.withExamples([
      { command: "emqttd passwd --generate passwords meter-17", description: "Generate the password" },
      { command: "emqttd passwd --generate passwords - < names.txt > secrets.txt", description: "Add many users" },
      { command: "emqttd passwd /etc/emqttd/passwords ann", description: "Ask for the password twice" },
      { command: "emqttd passwd passwords ann < secret", description: "Read the password from a file" },
      { command: "emqttd passwd -D passwords ann", description: "Delete the user ann" }
    ])
  )
