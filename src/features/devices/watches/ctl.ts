// `emqttd ctl watches`.
import { Console, Effect } from "effect"
import { Command, Flag } from "effect/cli"
import { formatDuration } from "../../../base/std/Quantity.ts"
import { counted } from "../../../base/std/text.ts"
import { ExitCode, exitWith } from "../../../base/terminal/Exit.ts"
import {
  choiceFlag,
  listFlags,
  namedArgument,
  requiredFlag,
  switchFlag,
  textFlag
} from "../../../base/terminal/flags.ts"
import { printNotice } from "../../../base/terminal/printNotice.ts"
import { aligned, plain, timeText } from "../../../base/terminal/render.ts"
import { changeSettings } from "../../../manage/config/ctl.ts"
import { ask, askAndPrint, askForPage, inHelp, printsJson, wrongUsage } from "../../../manage/ctl/subcommand.ts"
import { presetTopics } from "../settings/presetTopics.ts"
import type { WatchedTopicsPage, WatchList } from "./api.ts"
import { conditionText, selectionOf } from "./texts.ts"

const name = namedArgument("name", "The name of the watch, as in [watches.<name>]")

const limitText = (seconds: number | null): string => seconds === null ? "-" : formatDuration(seconds * 1000)

const listLines = ({ missing = [], watches }: WatchList): ReadonlyArray<string> => [
  ...watches.length === 0 ? ["no watches. Add one: emqttd ctl watches add"] : aligned([
    ["WATCH", "OFFLINE FOR", "NO MESSAGE FOR", "COVERS", "LATE", "SELECTS"],
    ...watches.map((watch) => [
      watch.name,
      limitText(watch.offline_for_seconds),
      limitText(watch.no_message_for_seconds),
      String(watch.covered),
      String(watch.failed ?? watch.late),
      plain([selectionOf(watch), ...watch.values ? [conditionText(watch.values, limitText)] : []].join(" "))
    ])
  ]),
  ...watches.flatMap(({ covered, name, not_installed }) =>
    not_installed === 0 ? [] : `${name}: ${not_installed} of ${covered} not installed yet`
  ),
  ...watches.flatMap(({ unreadable }) => unreadable === undefined ? [] : plain(unreadable)),
  ...missing.map(({ node, reason }) => plain(`${node}: ${reason}`))
]

const list = Command.make("list", {}, () => askAndPrint((api) => api.watches.list(), listLines)).pipe(
  Command.withDescription("List the watches, with how many devices or topics are late")
)

const exists = (name: string) =>
  Effect.map(ask((api) => api.watches.list()), ({ watches }) => watches.some((one) => one.name === name))

const repeated = (name: string, metavar: string, description: string) =>
  requiredFlag(name, metavar, `${description}. Can be repeated`).pipe(Flag.atLeast(0))

const add = Command.make(
  "add",
  {
    name,
    devices: repeated("device", "ID", "Watch this client id. * stands for any text"),
    tags: repeated("tag", "TAG", "Watch the devices with this tag"),
    topics: repeated("topic", "FILTER", "Watch each topic that matches"),
    preset: choiceFlag("preset", ["zigbee2mqtt", "sparkplug"], "Watch each sensor behind such a gateway as a device"),
    online_payload: textFlag("online-payload", "TEXT", "Take this payload of the topics for online"),
    offline_payload: textFlag("offline-payload", "TEXT", "Take this payload of the topics for offline"),
    online_when: textFlag("online-when", "SQL", "Take a message that meets this condition for online"),
    offline_when: textFlag("offline-when", "SQL", "Take a message that meets this condition for offline"),
    when: textFlag("when", "SQL", "Raise an alert when the last message of a topic meets this condition"),
    for: textFlag("for", "DURATION", "Wait until the condition has held for this long"),
    until: textFlag("until", "SQL", "End the alert only when a message meets this condition"),
    time_field: textFlag("time-field", "NAME", "Ignore a message that repeats this JSON field (default: last_seen)"),
    except: repeated("except", "ID|FILTER", "Leave out these devices or topics"),
    severity: textFlag("severity", "LEVEL", "Give its alerts this severity: info, warning (default) or error"),
    offline_for: textFlag("offline-for", "DURATION", "Raise an alert when a device is offline for this long"),
    no_message_for: textFlag("no-message-for", "DURATION", "Raise an alert after this time without a message")
  },
  Effect.fnUntraced(function* ({ name, ...given }) {
    if (!/^[\w-]{1,64}$/.test(name)) return yield* wrongUsage("<name>: expected 1 to 64 letters a-z, digits, - and _")
    if (given.preset !== undefined && given.topics.length === 0) given.topics = [presetTopics[given.preset]]
    if (given.devices.length + given.tags.length + given.topics.length === 0) {
      return yield* wrongUsage("say what to watch: --device, --tag, --topic or --preset")
    }
    if ((given.offline_for ?? given.no_message_for ?? given.when) === undefined) {
      return yield* wrongUsage("say when to raise an alert: --offline-for, --no-message-for or --when")
    }
    if (yield* exists(name)) {
      const line = `emqttd: the watch ${name} exists. Choose another name, or change it with emqttd ctl config set`
      return yield* exitWith(ExitCode.Refused, [line], "Refused")
    }
    const values = Object.entries(given).flatMap(([key, value]) =>
      value === undefined || (value.length === 0 && key !== "time_field")
        ? []
        : [[`watches.${name}.${key}`, value] as const]
    )
    yield* changeSettings({ set: Object.fromEntries(values) })
    const { watches } = yield* ask((api) => api.watches.list())
    const { covered = 0, unreadable } = watches.find((one) => one.name === name) ?? {}
    const hasSensors = (given.preset ?? given.offline_payload ?? given.offline_when) !== undefined
    const noun = hasSensors || given.devices.length + given.tags.length > 0 ? "device" : "topic"
    if (!(yield* printsJson)) yield* Console.log(`matches now: ${counted(covered, noun)}`)
    if (!hasSensors && given.when === undefined && given.topics.some((filter) => filter.startsWith("zigbee2mqtt/"))) {
      printNotice(
        "emqttd: Zigbee2MQTT repeats the state of dead sensors. Set its advanced.last_seen, or use --preset zigbee2mqtt"
      )
    }
    if (unreadable !== undefined) printNotice(`emqttd: ${plain(unreadable)}`)
    else if (covered === 0 && hasSensors) {
      printNotice(
        `emqttd: the watch covers no device yet. Check that the gateway publishes to ${plain(given.topics.join(", "))}`
      )
    } else if (covered === 0 && noun === "topic") {
      printNotice(
        "emqttd: the watch covers no topic yet. A topic counts from its next message. Check later with: emqttd ctl watches topics"
      )
    } else if (covered === 0) {
      printNotice("emqttd: the watch covers no device yet. Check its client ids and tags with: emqttd ctl devices list")
    }
    if ((yield* ask((api) => api.channels.list())).channels.length === 0) {
      printNotice("emqttd: there is no channel, so nobody is told about its alerts. Add one: emqttd ctl channels add")
    }
  })
).pipe(
  Command.withDescription("Store a new watch on all nodes"),
  Command.withExamples([
    { command: "emqttd ctl watches add meters --device 'meter-*' --offline-for 5m" },
    { command: "emqttd ctl watches add zigbee --preset zigbee2mqtt --offline-for 5m" },
    { command: "emqttd ctl watches add rooms --topic 'rooms/+' --no-message-for 2h" },
    { command: "emqttd ctl watches add cold --topic 'rooms/+/state' --when 'payload.temp > 8' --for 10m" }
  ])
)

const remove = Command.make(
  "remove",
  { name },
  Effect.fnUntraced(function* ({ name }) {
    if (yield* exists(name)) return yield* changeSettings({ unset: [`watches.${name}`] })
    return yield* exitWith(ExitCode.Refused, [`emqttd: there is no watch ${plain(name)}`], "NotFound")
  })
).pipe(Command.withDescription("Remove a stored watch"))

const stateOf = ({ late, values }: WatchedTopicsPage["topics"][number]): string =>
  values ? plain(`${late ? "in alarm" : "pending"}: ${values}`) : late ? "late" : "ok"

const topics = Command.make(
  "topics",
  { ...listFlags, isLate: switchFlag("late", "Show only the topics that are late or in alarm") },
  ({ isLate, ...query }) =>
    askForPage((api) => api.watches.topics({ query: { ...query, state: isLate ? "late" : undefined } }), {
      field: "topics",
      headings: ["TOPIC", "SILENT SINCE", "STATE", "WATCHES"],
      cells: (row) => [plain(row.topic), timeText(row.silent_since), stateOf(row), row.watches.join(", ")]
    })
).pipe(Command.withDescription("List the watched topics, with their last message"))

const forget = Command.make(
  "forget",
  { filter: namedArgument("filter", "A topic, or a topic filter") },
  (payload) => askAndPrint((api) => api.watches.forget({ payload }), ({ forgotten }) => [`forgotten: ${forgotten}`])
).pipe(Command.withDescription("Stop watching topics until their next message"))

export const watchesCommand = Command.make("watches").pipe(
  Command.withDescription("Get an alert when a device stops, or a value meets a condition"),
  Command.withExamples([{ command: "emqttd ctl watches list" }]),
  Command.withSubcommands([list, add, remove, topics, forget]),
  inHelp("Set-up", 7.6)
)
