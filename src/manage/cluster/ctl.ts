// `emqttd ctl cluster`. Each worker of a node is a member of its own.
import { Array, Console, Effect, Schema } from "effect"
import { Command } from "effect/cli"
import { noNodeHint, permissionHint } from "../../base/platform/installation.ts"
import { sumOf } from "../../base/std/collections.ts"
import { formatDuration } from "../../base/std/Quantity.ts"
import { counted } from "../../base/std/text.ts"
import { ExitCode, exitWith } from "../../base/terminal/Exit.ts"
import { namedArgument, readLifetime, switchFlag, textFlag } from "../../base/terminal/flags.ts"
import { inOrder, type PlacedCommand } from "../../base/terminal/PlacedCommand.ts"
import { aligned, plain, timeText } from "../../base/terminal/render.ts"
import type { ApiCall } from "../ctl/NodeClient.ts"
import { ask, askAndPrint, inHelp, nodeClient, print, printsJson, type Target } from "../ctl/subcommand.ts"
import { adoptCommand, awaitAdoptions, recoverableLines } from "./adoptionCommands.ts"
import type { ClusterStatus, KindOutcome, MembersRemoved } from "./api.ts"
import type { InviteRequest } from "./inviteMessages.ts"
import { replicaText } from "./replicaText.ts"

const pollMillis = 100
/** The recovery of a large store takes minutes. */
const restartMillis = 5 * 60_000

const send = Effect.fnUntraced(function* (socket: string, request: InviteRequest) {
  const { requestHttpSocket } = yield* Effect.promise(() => import("../../broker/http/requestHttpSocket.ts"))
  const { InviteResponse } = yield* Effect.promise(() => import("./inviteMessages.ts"))
  const body = Buffer.from(JSON.stringify(request))
  const response = yield* requestHttpSocket(socket, new URL("http://localhost/invite"), {
    method: "POST",
    headers: {},
    body
  })
  return yield* Schema.decodeEffect(InviteResponse)(yield* Effect.promise(() => response.text()))
})

const tell = (text: string) => printsJson.use((isJson) => isJson ? Effect.void : Console.error(text))

/** Repeats the request until the node has restarted. */
const requestInvitation = Effect.fnUntraced(
  function* (socket: string, request: Omit<InviteRequest, "is_waiting">) {
    for (let restarted = false, isFirst = true;; isFirst = false) {
      const result = yield* Effect.result(send(socket, { ...request, is_waiting: restarted }))
      if (result._tag === "Success") {
        const response = result.success
        if (response._tag === "Invited") return { ...response, restarted }
        if ("message" in response) return yield* exitWith(ExitCode.Refused, [`emqttd: ${response.message}`])
        if (response._tag === "Restarting") {
          restarted = true
          yield* tell("The broker restarts once to open its cluster port. Its clients will reconnect.")
        }
      } else if (isFirst) {
        const { message } = result.failure
        const hint = permissionHint("code" in result.failure ? result.failure.code : "", "socket", socket) ||
          `. ${noNodeHint(socket)}`
        return yield* exitWith(ExitCode.Unavailable, [`emqttd: no node responds: ${message}${hint}`])
      }
      yield* Effect.sleep(pollMillis)
    }
  },
  Effect.timeoutOrElse({
    duration: restartMillis,
    orElse: () => exitWith(ExitCode.Unavailable, ["emqttd: the node is not ready yet: see its log, and invite again"])
  })
)

/** A shell would take the brackets of an IPv6 address for a pattern. */
const quoted = (address: string): string => address.startsWith("[") ? `"${address}"` : address

/** `emqttd ctl cluster invite`. The line for the new machine goes to standard output, and all other text to stderr. */
const inviteCommand = Command.make("invite", {
  lifetime: textFlag("for", "DURATION", "Let the token expire after this time (default 1h, at most 7d)"),
  listen: textFlag(
    "listen",
    "HOST:PORT",
    "Open the cluster port on this address (default: port 4370 on all addresses)"
  ),
  advertise: textFlag(
    "advertise",
    "HOST:PORT",
    "Name the address at which the new machine reaches this one, as behind NAT"
  ),
  force: switchFlag("force", "Restart the broker although its store is in memory, and lose its content")
}, ({ advertise = "", force, lifetime = "1h", listen = "" }) =>
  Effect.gen(function* () {
    const { url, workers: [{ socket }] } = yield* nodeClient
    if (url !== undefined) {
      return yield* exitWith(ExitCode.Usage, [
        "emqttd: a member gets all stored secrets, so invite works only on the local socket. Run it on the node's machine, without --url."
      ])
    }
    const millis = (yield* readLifetime(lifetime, "10m or 1d")) ?? Number.MAX_SAFE_INTEGER
    const { addresses, notes, restarted, token } = yield* requestInvitation(socket, {
      lifetime_millis: millis,
      listen,
      advertise,
      force
    })
    const program = process.argv0 === "./emqttd" ? process.argv0 : "emqttd"
    const command = [program, ...addresses.map((one) => `--cluster ${quoted(one)}`), `--cluster-token ${token}`].join(
      " "
    )
    yield* tell(
      [...notes, `Run this line on the new machine. It works once, within ${formatDuration(millis)}:\n`].join("\n")
    )
    yield* print({ command, token, addresses, expires_in_seconds: millis / 1000, restarted, notes }, () => [command])
  })).pipe(
    Command.withDescription(
      "Print the line with which another machine joins this node. A single node restarts its broker once, to open its cluster port."
    ),
    Command.withShortDescription("Print the line with which another machine joins"),
    Command.withExamples([{ command: "emqttd ctl cluster invite" }])
  )

const states: { readonly [State in ClusterStatus["state"]]: string } = {
  member: "a member",
  leaving: "leaving",
  left: "no longer a member; rejoin with emqttd ctl cluster join"
}

const minority = { serve: "still serves clients", refuse: "refuses new clients" }
const secretText = ["none: only nodes of this user on this machine can join", "set"]

const protocolText = ({ highest, lowest }: ClusterStatus["protocol"]): string =>
  lowest === highest ? String(highest) : `${lowest} to ${highest}`

const versionText = ({ held_back_by, number }: NonNullable<ClusterStatus["version"]>, highest: number): string =>
  number >= highest
    ? String(number)
    : held_back_by.length === 0
    ? `${number}; no member holds version ${highest} back`
    : `${number}; it rises to ${highest} when these members are upgraded or removed: ${plain(held_back_by.join(", "))}`

/** `workers` are the responses of the node's workers, or only `status` if it has none. */
const statusLines = (status: ClusterStatus, workers: ReadonlyArray<ClusterStatus>): ReadonlyArray<string> => [
  ...aligned([
    ["cluster", plain(status.cluster)],
    ...workers.map(({ address, node, state }, index) => [
      index === 0 ? "node" : "",
      `${plain(node)} at ${plain(address)}, ${states[state]}`
    ]),
    ["program", `emqttd ${status.program}, protocol ${protocolText(status.protocol)}`],
    ...status.version === undefined ? [] : [["version", versionText(status.version, status.protocol.highest)]],
    ["secret", secretText[status.secrets] ?? "two are valid: it is being changed"],
    [
      "majority",
      status.majority ? "seen" : `NOT seen: this node sees half of the nodes or fewer, and ${minority[status.minority]}`
    ],
    [
      "sessions",
      status.ownership === "database"
        ? `${status.sessions.held} on this node, ${status.sessions.moving} moving; the database knows their owners`
        : `${status.sessions.held} on this node, ${status.sessions.moving} moving`
    ],
    ...status.configured_ownership === "database" && status.ownership === "gossip"
      ? [["ownership", "gossip still decides, until all members are linked and have their stores in this database"]]
      : [],
    ...status.members.filter(({ link }) => link === "down").map(({ link_fault, name }) => [
      "no link",
      `${plain(name)}: ${plain(link_fault)}`
    ]),
    ...(status.refused ?? []).map(({ node, reason }) => ["refused", plain(`${node}: ${reason}`)]),
    ...status.unreachable.map(({ address, reason }) => ["unreachable", `${address}: ${plain(reason)}`])
  ]),
  "",
  ...aligned([
    ["MEMBER", "STATUS", "SINCE", "LINK", "SINCE", "ADDRESS", "PROGRAM", "UNACKNOWLEDGED", "QUEUED", "REPLICA"],
    ...status.members.map((member) => [
      plain(member.name),
      member.stand_in_on === undefined ? member.status : `stand-in on ${plain(member.stand_in_on)}`,
      timeText(member.since),
      member.link,
      member.link_since === null ? "-" : timeText(member.link_since),
      plain(member.address),
      member.program === "" ? "-" : plain(member.program),
      String(member.owed_messages),
      `${member.queued_bytes} bytes`,
      plain(replicaText(member))
    ])
  ]),
  ...differenceLines(status)
]

const differenceLines = ({ different_settings = [] }: ClusterStatus): ReadonlyArray<string> =>
  different_settings.length === 0 ? [] : [
    "",
    "These settings should be the same on all members:",
    ...aligned([
      ["SETTING", "VALUE", "MEMBERS"],
      ...different_settings.flatMap(({ key, values }) =>
        values.map(({ nodes, value }) => [plain(key), value === "" ? "-" : plain(value), plain(nodes.join(", "))])
      )
    ])
  ]

const status = Command.make("status", {}, () =>
  Effect.gen(function* () {
    const node = yield* nodeClient
    const responses = yield* node.askEachWorker((api) => api.cluster.status())
    const { combinedCluster } = yield* Effect.promise(() => import("./api.ts"))
    const status = combinedCluster(Array.map(responses, ({ response }) => response))
    const workers = responses.map(({ response, worker }) => ({ worker, ...response }))
    const details = node.hasWorkers ? { workers, missing: node.missingWorkers } : {}
    yield* print({ ...status, ...details }, () => statusLines(status, workers))
    if (!status.majority) return yield* exitWith(ExitCode.Refused, [])
  })).pipe(
    Command.withDescription(
      "List the members as this node sees them. Exit code 0 if it sees more than half of the nodes, else 1."
    ),
    Command.withShortDescription("List the members")
  )

const join = Command.make("join", {
  address: namedArgument("host:port", "The cluster address of any member")
}, (payload) => askAndPrint((api) => api.cluster.join({ payload }), ({ node }) => [`joined: ${plain(node)}`])).pipe(
  Command.withDescription(
    "Join the cluster of a member. This lasts until the next start: to join at every start, set cluster.peers."
  ),
  Command.withShortDescription("Join the cluster of a member"),
  Command.withExamples([{ command: "emqttd ctl cluster join 10.0.0.1:4370" }])
)

const kindLines = (kinds: ReadonlyArray<KindOutcome>, kept: string, lost: string): ReadonlyArray<string> =>
  kinds.length === 0 ? [] : aligned([
    ["KIND", "COUNT", "OUTCOME"],
    ...kinds.map((one) => [
      plain(one.kind),
      String(one.count ?? "unknown"),
      one.count === 0 ? "-" : `${one.lost ? lost : kept}${one.reason && `: ${plain(one.reason)}`}`
    ])
  ])

/** Adds up the workers of a node. */
const byKind = (kinds: ReadonlyArray<KindOutcome>): ReadonlyArray<KindOutcome> =>
  Object.values(Array.groupBy(kinds, ({ kind }) => kind)).map((same) => ({
    ...same.find(({ lost }) => lost) ?? same[0],
    count: same.some(({ count }) => count === null) ? null : sumOf(same, ({ count }) => count ?? 0)
  }))

const staysMember = (kinds: ReadonlyArray<KindOutcome>) =>
  exitWith(ExitCode.Refused, [
    "emqttd: the node stays a member, because some of its state cannot move. With --force it leaves without that.",
    ...kindLines(kinds, "", "stays")
  ], "Refused")

/** All workers leave together or not at all. None moves its state to another worker of this node. */
const leave = Command.make(
  "leave",
  {
    dryRun: switchFlag("dry-run", "List by kind what would move and what would be lost, and change nothing"),
    force: switchFlag("force", "Leave even if some state cannot move")
  },
  Effect.fnUntraced(function* ({ dryRun, force }) {
    const node = yield* nodeClient
    const askAll = <A, E>(call: ApiCall<A, E>) =>
      Effect.map(node.askEachWorker(call, { needsAll: true }), Array.map(({ response }) => response))
    const statuses = askAll((api) => api.cluster.status())
    const not_to = (yield* statuses).map(({ node }) => node)
    const plans = askAll((api) => api.cluster.planLeave({ payload: { not_to, force } }))
    const before = yield* plans
    const kinds = byKind(before.flatMap((plan) => plan.kinds))
    const local = byKind(before.flatMap((plan) => plan.local))
    if (dryRun) {
      return yield* print({ left: false, kinds, local }, () => kindLines([...kinds, ...local], "moves", "cannot move"))
    }
    const obstacles = kinds.filter(({ lost }) => lost)
    const isMember = (yield* statuses).some(({ state }) => state === "member")
    if (obstacles.length > 0 && isMember && !force) return yield* staysMember(obstacles)

    // The status shows the outcome, also of a leave that takes longer than its request.
    const payload = { not_to, force }
    const refusals = yield* askAll((api) => Effect.catchTag(api.cluster.leave({ payload }), "Refused", Effect.succeed))
    const workers = yield* Effect.repeat(statuses, {
      while: (all) =>
        all.some(({ state }) => state === "leaving") ? Effect.as(Effect.sleep(200), true) : Effect.succeed(false)
    })
    const behind = byKind((yield* plans).flatMap((plan) => plan.left_behind))
    const staying = workers.find(({ state }) => state === "member")
    if (staying === undefined) {
      const lines = ["left the cluster", ...kindLines([...behind, ...local], "", "left in its store")]
      return yield* print({ left: true, left_behind: [...behind, ...local] }, () => lines)
    }
    // A worker that has left would refuse its share of the clients. It goes on dialling after a refusal.
    const join = { payload: { address: staying.address } }
    if (workers.some(({ state }) => state === "left")) {
      yield* askAll((api) => Effect.catchTag(api.cluster.join(join), "Refused", () => Effect.void))
    }
    if (behind.length > 0) return yield* staysMember(behind)
    return yield* exitWith(ExitCode.Refused, refusals.flatMap((one) => one ? `emqttd: ${one.message}` : []), "Refused")
  })
).pipe(
  Command.withDescription(
    "Move all state to the other nodes, and leave the cluster. If some cannot move, the node stays a member."
  ),
  Command.withShortDescription("Leave the cluster")
)

const maxNames = 20

const lostLines = ({ client_ids, count }: MembersRemoved["lost_sessions"], dryRun: boolean): ReadonlyArray<string> => {
  const verb = dryRun ? "would lose" : "lost"
  if (count === null) return [`${verb}: its sessions and their queues; no running member knows how many it had`]
  const names = client_ids.slice(0, maxNames).map(plain)
  const more = count > names.length ? [`and ${count - names.length} more (--json names up to 1,000)`] : []
  return count === 0 ? [] : [
    `${verb}: ${counted(count, "session")}, with their queues. A client that has not subscribed again misses messages.`,
    `  ${[...names, ...more].join(", ")}`
  ]
}

const removalLines = (response: MembersRemoved, deliver: boolean, dryRun: boolean): ReadonlyArray<string> => {
  const { bytes, delivered, lost_sessions, members, messages, missing, nodes, replicas } = response
  const outcome = replicas.length === members.length
    ? ["These messages go to its sessions."]
    : dryRun
    ? []
    : deliver
    ? [
      `delivered: ${delivered}; dropped, because no subscription matches now: ${Math.max(0, messages - delivered)}`,
      "Sessions skip the messages that they are known to have had. Clean sessions, subscriptions with QoS 0, and",
      "clients that have subscribed again without a new connection can get some of them twice."
    ]
    : replicas.length > 0
    ? [`delivered: ${delivered}; dropped, because their workers have no replica: ${messages - delivered}`]
    : ["These messages are dropped. Only those for a shared group go to its other members."]
  return [
    ...members.map((one) => `${dryRun ? "would remove" : "removed"}: ${plain(one)}`),
    ...recoverableLines(replicas, dryRun),
    ...lostLines(lost_sessions, dryRun),
    `messages kept for it: ${messages}${messages === 0 ? "" : ` (${bytes} bytes)`}`,
    ...aligned(nodes.flatMap((one) => one.messages === 0 ? [] : [[`  on ${plain(one.node)}`, String(one.messages)]])),
    ...missing.map(({ node, reason }) => `  not counted: ${plain(node)} (${plain(reason)})`),
    ...(messages === 0 ? [] : outcome),
    ...kindLines(dryRun ? response.kinds : [], "kept", "lost")
  ]
}

/** Removes one member, or all workers of a node. */
const remove = Command.make("remove", {
  name: namedArgument("node", "The name of a dead member that will not come back"),
  deliver: switchFlag("deliver", "Without a replica, deliver its kept messages to the sessions that match now"),
  discard: switchFlag("discard", "Give up its replica, also if the node that holds it is absent"),
  dryRun: switchFlag("dry-run", "List what would be recovered and lost, and remove nothing")
}, ({ deliver, discard, dryRun, name }) =>
  Effect.gen(function* () {
    const payload = { deliver, dry_run: dryRun, ...discard && { discard } }
    const response = yield* ask((api) => api.cluster.removeAndReport({ params: { name }, payload }))
    if (!dryRun) yield* awaitAdoptions(response.replicas)
    yield* print({ removed: dryRun ? null : name, ...response }, () => removalLines(response, deliver, dryRun))
  })).pipe(
    Command.withDescription(
      "Remove a dead member on all nodes. Its sessions and messages continue on the other nodes, from the replica of its store."
    ),
    Command.withShortDescription("Remove a dead member"),
    Command.withExamples([{ command: "emqttd ctl cluster remove emqttd@10.0.0.3 --dry-run" }, {
      command: "emqttd ctl cluster remove emqttd@10.0.0.3"
    }])
  )

export const clusterCommand = (ofFeatures: ReadonlyArray<PlacedCommand<Target>>) =>
  Command.make("cluster").pipe(
    Command.withDescription("Show and change the cluster of this node"),
    Command.withExamples([{ command: "emqttd ctl cluster status", description: "List the members" }]),
    Command.withSubcommands([status, inviteCommand, join, leave, remove, adoptCommand, ...inOrder(ofFeatures)]),
    inHelp("Cluster and store", 1)
  )
