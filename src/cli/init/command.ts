// Defines the command `emqttd init` with its help. init.ts does the work and is loaded only when the command runs. Exit
// code 0 on success, 1 if something would be overwritten, 2 for wrong usage, 74 if a file or the store cannot be
// written, 78 if the settings have errors.
import { Effect } from "effect"
import { Command } from "effect/cli"
import { type ExitWith, failIfInterrupted } from "../../base/terminal/Exit.ts"
import { choiceFlag, switchFlag, textFlag } from "../../base/terminal/flags.ts"
import { keyTypes } from "../../config/sections/acme.ts"
import type { InitStep } from "../../manage/feature/Commands.ts"
import type { SharedFlags } from "./newFiles.ts"

export const initCommand = <R>(
  shared: Effect.Effect<SharedFlags, ExitWith, R>,
  steps: ReadonlyArray<() => Promise<InitStep>>
) =>
  Command.make("init", {
    user: textFlag("user", "NAME", "Name the first user, and ask for nothing but its password"),
    generate: switchFlag("generate", "Make a random password for the first user, and print it once"),
    account: textFlag("account", "NAME", "Make an administrator's account for the dashboard"),
    accountPasswordFile: textFlag(
      "account-password-file",
      "FILE",
      "Read the password of the account from the first line of this file (default: ask in a terminal)"
    ),
    hosts: textFlag(
      "hosts",
      "LIST",
      "Make the certificate for these names and addresses, separated by commas (default: those of this machine)"
    ),
    acme: textFlag(
      "acme",
      "LIST",
      "Get the certificate for these domains, separated by commas, from Let's Encrypt or another ACME server"
    ),
    acceptTerms: switchFlag("accept-terms", "Accept the terms of the CA for --acme (default: ask in a terminal)"),
    keyType: choiceFlag(
      "key-type",
      keyTypes,
      "Choose the keys of the certificate and its CA. Some older devices need RSA (default: ecdsa)"
    ),
    noTls: switchFlag("no-tls", "Make no certificate and no TLS listener")
  }, (flags) =>
    Effect.gen(function* () {
      const { init } = yield* Effect.promise(() => import("./init.ts"))
      yield* failIfInterrupted(init(flags, yield* shared, yield* Effect.forEach(steps, Effect.promise)))
    })).pipe(
      Command.withDescription(
        "Set up a broker with a first user, an account for the dashboard, TLS and a channel for alerts. The command writes a short settings file and the certificate that clients have to trust, and stores the rest, also --port and --set. " +
          "It overwrites nothing. Without --generate, it asks for the password, or reads the first line of standard input."
      ),
      Command.withShortDescription("Set up a broker with a first user and TLS"),
      Command.withExamples([
        { command: "emqttd init", description: "Answer a few questions" },
        { command: "emqttd init --user ann --generate --hosts broker.example.com", description: "Ask nothing" },
        { command: "emqttd init --user ann < password.txt", description: "Choose the password in a script" },
        { command: "emqttd init --acme broker.example.com", description: "Use Let's Encrypt" }
      ])
    )
