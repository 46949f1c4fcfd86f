// `emqttd ctl certificates`: certificates for TLS listeners from the broker's own CA.
import { Effect } from "effect"
import { Argument, Command } from "effect/cli"
import { ExitCode, exitWith } from "../../terminal/Exit.ts"
import { timeText } from "../../terminal/render.ts"
import { ask, askAndPrint, print } from "../ctl/subcommand.ts"
import type { CertificateMade } from "./api.ts"

const madeLines = ({ certificate, expires_at, hosts, key }: CertificateMade): ReadonlyArray<string> => [
  `made: a certificate for ${hosts.join(", ")}, valid until ${timeText(expires_at)}`,
  "To use it, run:",
  `  emqttd ctl config set listeners.tls.certificate=${certificate} listeners.tls.key=${key}`
]

const create = Command.make("create", {
  hosts: Argument.String("host").pipe(
    Argument.withDescription("The names and addresses that clients connect to (default: those of the nodes)"),
    Argument.variadic()
  )
}, (given) =>
  Effect.gen(function* () {
    const { hosts } = given.hosts.length > 0 ? given : yield* ask((api) => api.certificates.show())
    yield* askAndPrint((api) => api.certificates.create({ payload: { hosts } }), madeLines)
  })).pipe(
    Command.withDescription("Make a certificate and its key, and store both. No listener uses them yet."),
    Command.withShortDescription("Make a certificate and its key"),
    Command.withExamples([{ command: "emqttd ctl certificates create broker.example.com 192.0.2.7" }])
  )

const authority = Command.make("authority", {}, () =>
  Effect.gen(function* () {
    const { authority } = yield* ask((api) => api.certificates.show())
    if (authority !== null) return yield* print({ authority }, () => [authority.trimEnd()])
    const advice = "emqttd: there is no CA yet. The command emqttd ctl certificates create makes it."
    return yield* exitWith(ExitCode.Refused, [advice], "NotFound")
  })).pipe(
    Command.withDescription("Print the certificate that clients have to trust"),
    Command.withExamples([{ command: "emqttd ctl certificates authority > emqttd-ca.crt" }])
  )

export const certificatesCommand = Command.make("certificates").pipe(
  Command.withDescription("Make certificates for TLS listeners with the broker's own CA"),
  Command.withSubcommands([create, authority])
)
