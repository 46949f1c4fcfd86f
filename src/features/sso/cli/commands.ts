// `emqttd ctl login` and `logout`, and the use of that login by the other subcommands.
import { Effect } from "effect"
import { Command } from "effect/cli"
import { textFlag } from "../../../base/terminal/flags.ts"
import { plain } from "../../../base/terminal/render.ts"
import { inHelp, print } from "../../../manage/ctl/subcommand.ts"
import type { Commands } from "../../../manage/feature/Commands.ts"

const logins = Effect.promise(() => import("./logIn.ts"))

const loginCommand = Command.make("login", {
  ca: textFlag("provider-cacert", "FILE", "Trust the CA in this PEM file for the provider. The login remembers it")
}, ({ ca }) =>
  Effect.gen(function* () {
    const login = yield* (yield* logins).logIn(ca)
    yield* print(login, ({ name, role, url }) => [`Logged in to ${url} as ${plain(name)} (${plain(role)}).`])
  })).pipe(
    Command.withDescription(
      "Log in to the node of --url by single sign-on. You confirm the login in a browser, and later commands for that URL need no key."
    ),
    Command.withShortDescription("Log in to a remote node by single sign-on"),
    Command.withExamples([{ command: "emqttd ctl login --url https://broker.example.com:18084" }]),
    inHelp("Access", 6)
  )

const logoutCommand = Command.make("logout", {}, () =>
  Effect.gen(function* () {
    const logout = yield* (yield* logins).logOut
    yield* print(logout, ({ deleted, url }) => [deleted ? `Logged out of ${url}.` : `There is no login for ${url}.`])
  })).pipe(Command.withDescription("Delete and revoke the login for the node of --url"), inHelp("Access", 7))

export const commands: Commands = {
  ctl: [loginCommand, logoutCommand],
  findLogin: (url) =>
    Effect.flatMap(Effect.promise(() => import("./refreshLogin.ts")), ({ findLogin }) => findLogin(url))
}
