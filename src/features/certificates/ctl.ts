// `emqttd ctl certificates`: certificates for TLS listeners and clients from the broker's own CAs.
import { Effect } from "effect"
import { Argument, Command } from "effect/cli"
import { ExitCode, exitWith } from "../../base/terminal/Exit.ts"
import {
  choiceFlag,
  listFlags,
  namedArgument,
  numberFlag,
  optionalArgument,
  sortFlag,
  textFlag
} from "../../base/terminal/flags.ts"
import { printNotice } from "../../base/terminal/printNotice.ts"
import { plain, timeText } from "../../base/terminal/render.ts"
import { keyTypes } from "../../config/sections/acme.ts"
import { parseName } from "../../config/tenantNames.ts"
import { warnWithoutTenant } from "../../manage/activation/ctl.ts"
import { ask, askAndPrint, askForPage, inHelp, print, wrongUsage } from "../../manage/ctl/subcommand.ts"
import { stoppedLines } from "../../manage/leaks/ctl.ts"
import type { CertificateMade, ClientCertificatesRevoked, ListedClientCertificate } from "./api.ts"
import { caCommand } from "./ctlCa.ts"

const keyTypeFlag = (byDefault: string) =>
  choiceFlag(
    "key-type",
    keyTypes,
    `Choose the type of the key. Some older devices need RSA (default: ${byDefault})`
  )

const madeLines = ({ certificate, expires_at, hosts, key, warnings = [] }: CertificateMade): ReadonlyArray<string> => [
  `made: a certificate for ${hosts.join(", ")}, valid until ${timeText(expires_at)}`,
  ...warnings.map((warning) => `Warning: ${warning}`),
  "To use it, run:",
  `  emqttd ctl config set listeners.tls.certificate=${certificate} listeners.tls.key=${key}`
]

const create = Command.make("create", {
  hosts: Argument.String("host").pipe(
    Argument.withDescription("The names and addresses that clients connect to (default: those of the nodes)"),
    Argument.variadic()
  ),
  keyType: keyTypeFlag("rsa if such a certificate is in use, else ecdsa")
}, (given) =>
  Effect.gen(function* () {
    const { hosts } = given.hosts.length > 0 ? given : yield* ask((api) => api.certificates.show())
    yield* askAndPrint((api) => api.certificates.create({ payload: { hosts, key_type: given.keyType } }), madeLines)
  })).pipe(
    Command.withDescription("Make a certificate and its key, and store both. No listener uses them yet."),
    Command.withShortDescription("Make a certificate and its key"),
    Command.withExamples([{ command: "emqttd ctl certificates create broker.example.com 192.0.2.7" }])
  )

const authority = Command.make("authority", {
  listener: textFlag("listener", "NAME", "Print only the CA of this listener (default: those of all listeners)")
}, ({ listener }) =>
  Effect.gen(function* () {
    const { acme_listeners, authority: ofAll, listeners } = yield* ask((api) => api.certificates.show())
    const authority = listener === undefined
      ? ofAll
      : listeners.filter(({ name }) => name === listener).map((one) => one.authority).join("")
    const ofAcme = acme_listeners.filter(({ name }) => name === (listener ?? name)).map(({ name }) =>
      `emqttd: the listener ${plain(name)} gets its certificate by ACME. Its clients do not use the broker's own CA.`
    )
    if (authority) {
      for (const line of ofAcme) printNotice(line)
      return yield* print({ authority }, () => [authority.trimEnd()])
    }
    const advice = listener === undefined
      ? "emqttd: there is no CA yet. The command emqttd ctl certificates create makes it."
      : `emqttd: there is no listener ${plain(listener)} with a certificate of the broker's own CA.`
    return yield* exitWith(ExitCode.Refused, ofAcme.length > 0 ? ofAcme : [advice], "NotFound")
  })).pipe(
    Command.withDescription("Print the CA of the certificates in use, which clients have to trust"),
    Command.withExamples([{ command: "emqttd ctl certificates authority > emqttd-ca.crt" }])
  )

const client = Command.make("client", {
  name: namedArgument("name", "The common name in the certificate, such as the name of the device"),
  keyType: keyTypeFlag("ecdsa"),
  days: numberFlag("days", "N", "Let the certificate expire after this many days (default: 1825)"),
  tenant: textFlag("tenant", "TENANT", "Issue it for a client of this tenant. Its name in lists is TENANT/NAME")
}, ({ days, keyType, name, tenant }) =>
  Effect.gen(function* () {
    const { saveClientFiles } = yield* Effect.promise(() => import("./cli/clientFiles.ts"))
    // A node that is down has issued nothing, so its error needs no warning about a lost key.
    yield* ask((api) => api.certificates.listClients({ query: { limit: 0 } }))
    const issued = yield* saveClientFiles({ name: parseName(name, tenant).short, days, key_type: keyType, tenant })
    yield* print(issued, () =>
      [
        `issued: ${issued.name}, serial number ${issued.serial}, valid until ${timeText(issued.expires_at)}`,
        `Give ${issued.certificate_file} and ${issued.key_file} to the client. The broker does not keep the key.`,
        ...issued.listener === null ? ["There is no TLS listener yet. First run: emqttd ctl certificates create"] : [],
        "To let only clients with such a certificate use the listener, without a password, run once:",
        `  ${issued.listener_command}`,
        "Then a client connects like this:",
        ...issued.client_command.includes("--cafile") ? ["  emqttd ctl certificates authority > emqttd-ca.crt"] : [],
        `  ${issued.client_command}`
      ].map(plain))
    if (tenant === undefined) yield* warnWithoutTenant
  })).pipe(
    Command.withDescription(
      "Issue a client certificate for mutual TLS, and write NAME.crt and NAME.key into this folder. It overwrites nothing."
    ),
    Command.withShortDescription("Issue a client certificate"),
    Command.withExamples([{ command: "emqttd ctl certificates client meter-17" }])
  )

const stateOf = ({ expires_at, revoked_at }: ListedClientCertificate): string =>
  revoked_at !== null ? "revoked" : expires_at > Date.now() ? "valid" : "expired"

const list = Command.make(
  "list",
  { ...listFlags, sort: sortFlag(["name", "expires_at"]) },
  (query) =>
    askForPage((api) => api.certificates.listClients({ query }), {
      field: "certificates",
      headings: ["NAME", "SERIAL", "KEY", "EXPIRES", "STATE"],
      cells: (one) => [one.name, one.serial, one.key_type, timeText(one.expires_at), stateOf(one)].map(plain)
    })
).pipe(Command.withDescription("List the client certificates that the broker has issued"))

const revokedLines = ({ not_enforced, revoked, stopped }: ClientCertificatesRevoked): ReadonlyArray<string> =>
  [
    ...revoked.map(({ name, serial }) => `revoked: ${name}, serial number ${serial}`),
    ...stoppedLines(stopped),
    ...not_enforced.map(({ node, reason }) => `Warning: ${node} may still accept it: ${reason}`),
    ...not_enforced.length === 0 ? [] : ["A node gets the revocation when its link is back."]
  ].map(plain)

const revoke = Command.make("revoke", {
  name: optionalArgument("name", "Revoke all certificates with this name"),
  serial: textFlag("serial", "NUMBER", "Revoke only the certificate with this serial number")
}, (payload) =>
  Effect.gen(function* () {
    if (!payload.name && !payload.serial) return yield* wrongUsage("name the certificate, or give its --serial")
    yield* askAndPrint((api) => api.certificates.revokeClients({ payload }), revokedLines)
  })).pipe(
    Command.withDescription("Revoke client certificates for ever. All nodes disconnect and refuse their clients."),
    Command.withShortDescription("Revoke client certificates"),
    Command.withExamples([{ command: "emqttd ctl certificates revoke meter-17" }])
  )

export const certificatesCommand = Command.make("certificates").pipe(
  Command.withDescription("Make certificates for TLS listeners and clients with the broker's own CAs"),
  Command.withSubcommands([create, authority, client, list, revoke, caCommand]),
  inHelp("Set-up", 4)
)
