// `emqttd ctl certificates ca`: lists, exports and rotates the broker's own CAs. Each step prints the next one.
import { Effect } from "effect"
import { Argument, Command } from "effect/cli"
import { ExitCode, exitWith } from "../../base/terminal/Exit.ts"
import { namedArgument, numberFlag, optionalArgument, switchFlag } from "../../base/terminal/flags.ts"
import { aligned, plain, timeText } from "../../base/terminal/render.ts"
import { ask, askAndPrint, print } from "../../manage/ctl/subcommand.ts"
import { stoppedLines } from "../../manage/leaks/ctl.ts"
import type { Ca, CasChanged } from "./caApi.ts"

const purposes = ["client", "server"] as const
const ctl = "  emqttd ctl certificates"

const purpose = Argument.Literals("purpose", purposes).pipe(
  Argument.withDescription("client for the CA that signs devices, server for the one that signs listeners")
)

const table = (cas: ReadonlyArray<Ca>): ReadonlyArray<string> =>
  aligned([
    ["ID", "PURPOSE", "KEY", "EXPIRES", "STATE", "CONNECTED", "NOT REPLACED", "LISTENERS"],
    ...cas.map((ca) =>
      [
        ca.id,
        ca.purpose,
        ca.key_type,
        timeText(ca.expires_at),
        ca.has_key || ca.state === "distrusted" ? ca.state : `${ca.state}, no key`,
        `${ca.connected}`,
        ca.purpose === "client" ? `${ca.not_replaced}` : "-",
        ca.listeners.join(",") || "-"
      ].map(plain)
    )
  ])

const nextSteps = (cas: ReadonlyArray<Ca>): ReadonlyArray<string> => {
  const has = (purpose: Ca["purpose"], state: Ca["state"]) =>
    cas.some((ca) => ca.purpose === purpose && ca.state === state)
  return [
    ...!has("client", "retired") ? [] : [
      "Next, give each device a new certificate. Then distrust the old CA:",
      `${ctl} ca devices`,
      `${ctl} client NAME`,
      `${ctl} ca distrust client`
    ],
    ...!has("server", "next") ? [] : [
      "Next, give each device this file, which has the old and the new CA. Only then switch:",
      `${ctl} ca export server > emqttd-ca.crt`,
      `${ctl} ca switch`
    ],
    ...!has("server", "retired") ? [] : [
      "A device that lacks the new CA cannot connect now. To undo the switch, run:",
      `${ctl} ca switch --back`,
      "Next, wait until each device has connected again. Then distrust the old CA:",
      `${ctl} ca devices`,
      `${ctl} ca distrust server`
    ]
  ]
}

const afterDistrust = {
  client: [
    "All listeners refuse the old CA. A device that still has its certificate needs a new one:",
    `${ctl} client NAME`
  ],
  server: ["Devices trust the old CA until they get this file:", `${ctl} ca export server > emqttd-ca.crt`]
}

const changedLines = (last?: ReadonlyArray<string>) => ({ cas, not_enforced, stopped }: CasChanged) => [
  ...table(cas),
  ...stoppedLines(stopped),
  ...not_enforced.map(({ node, reason }) => plain(`Warning: ${node} has not confirmed the change: ${reason}`)),
  ...not_enforced.length === 0 ? [] : ["A node that is away gets the change when its link is back."],
  ...last ?? nextSteps(cas)
]

const list = Command.make(
  "list",
  {},
  () => askAndPrint((api) => api.certificates.listCas(), ({ cas }) => [...table(cas), ...nextSteps(cas)])
).pipe(Command.withDescription("List the CAs with their purpose, expiry, state and use"))

const exportCommand = Command.make(
  "export",
  { ca: namedArgument("ca", "The id of a CA, or client or server for all trusted CAs of that purpose") },
  Effect.fnUntraced(function* ({ ca: wanted }) {
    const { cas } = yield* ask((api) => api.certificates.listCas())
    const found = cas.filter(({ id, purpose, state }) =>
      id === wanted || (purpose === wanted && state !== "distrusted")
    )
    if (found.length === 0) {
      return yield* exitWith(ExitCode.Refused, [`emqttd: there is no CA ${plain(wanted)}`], "NotFound")
    }
    const certificate = found.map((ca) => ca.certificate).join("")
    yield* print({ certificate }, () => [certificate.trimEnd()])
  })
).pipe(
  Command.withDescription("Print the certificates of CAs"),
  Command.withExamples([{ command: "emqttd ctl certificates ca export client > client-ca.crt" }])
)

const crl = Command.make("crl", {
  ca: optionalArgument("ca", "The id of a CA (default: all trusted CAs for clients)"),
  days: numberFlag("days", "N", "Let the list expire after this many days (default: 30)")
}, (query) => askAndPrint((api) => api.certificates.crl({ query }), ({ crl }) => [crl.trimEnd()])).pipe(
  Command.withDescription("Print a signed list of the revoked certificates, for other servers"),
  Command.withExamples([{ command: "emqttd ctl certificates ca crl > client-ca.crl" }])
)

const leakedKey = [
  "The listeners keep their keys. If these have leaked too, replace them:",
  `${ctl} create HOST`,
  "Devices cannot connect until they get this file:",
  `${ctl} ca export server > emqttd-ca.crt`
]

const rotate = Command.make("rotate", {
  purpose,
  leaked: switchFlag("leaked", "Distrust the old CA at once, which locks out all its devices")
}, (payload) =>
  askAndPrint(
    (api) => api.certificates.rotateCa({ payload }),
    changedLines(!payload.leaked ? undefined : payload.purpose === "server" ? leakedKey : afterDistrust.client)
  )).pipe(
    Command.withDescription("Make a new CA. Devices of the old one keep working"),
    Command.withExamples([{ command: "emqttd ctl certificates ca rotate client" }])
  )

const devices = Command.make(
  "devices",
  { limit: numberFlag("limit", "N", "Show at most this many of each kind (default 1,000, at most 10,000)") },
  Effect.fnUntraced(function* (query) {
    const connected = yield* ask((api) => api.certificates.oldConnections({ query }))
    const issued = yield* ask((api) => api.certificates.listClients({ query: { ...query, old_ca: "true" } }))
    const part = (
      title: string,
      total: number,
      headings: Array<string>,
      rows: ReadonlyArray<ReadonlyArray<string>>
    ) => [
      `${title}: ${total}`,
      ...rows.length === 0 ? [] : aligned([headings, ...rows.map((row) => row.map(plain))])
    ]
    yield* print({ connected, not_replaced: issued }, () => [
      ...part(
        "Connected with an old CA",
        connected.total,
        ["CLIENT ID", "NAME", "ADDRESS", "CA"],
        connected.clients.map(({ address, ca, client_id, name, tenant }) => [
          tenant === undefined ? client_id : `${client_id} (tenant ${tenant})`,
          name ?? "-",
          address,
          ca
        ])
      ),
      ...part(
        "Certificates of an old CA without a successor in use",
        issued.total,
        ["NAME", "SERIAL", "LAST USED"],
        issued.certificates.map(({ last_used_at: at, name, serial }) => [name, serial, at ? timeText(at) : "-"])
      )
    ])
  })
).pipe(Command.withDescription("List the devices that still use an old CA, also those that sleep"))

const switchCommand = Command.make(
  "switch",
  { back: switchFlag("back", "Undo the switch") },
  (payload) => askAndPrint((api) => api.certificates.switchCa({ payload }), changedLines())
).pipe(Command.withDescription("Let the new CA sign the listeners' certificates. Devices need that CA first"))

const distrust = Command.make(
  "distrust",
  {
    purpose,
    force: switchFlag("force", "Distrust it although devices still use it")
  },
  (payload) =>
    askAndPrint((api) => api.certificates.distrustCa({ payload }), changedLines(afterDistrust[payload.purpose]))
).pipe(
  Command.withDescription("End the trust in the retired CAs for ever, and delete their keys")
)

export const caCommand = Command.make("ca").pipe(
  Command.withDescription("List, export and rotate the broker's own CAs"),
  Command.withSubcommands([list, exportCommand, crl, rotate, devices, switchCommand, distrust])
)
