// Carries out `emqttd ctl cluster`: each function sends requests to the node and prints the answer, as text or JSON.
import { Effect } from "effect"
import { type ClusterStatus, combinedCluster } from "../../manage/cluster/api.ts"
import { ExitCode, exitWith } from "../Exit.ts"
import { nodeOfWorker } from "../../config/workerSettings.ts"
import { print, tellMissing, type Told } from "./questions.ts"
import { aligned, plain, timeText } from "./render.ts"
import { ask, askEach, askThere, type Target } from "./askNode.ts"

const states: { readonly [State in ClusterStatus["state"]]: string } = {
  member: "a member",
  leaving: "leaving",
  left: "no longer a member; rejoin with emqttd ctl cluster join"
}

const minority = { serve: "still serves clients", refuse: "refuses new clients" }
const secretText = ["none: only nodes of this user on this machine can join", "set"]

const protocolText = ({ highest, lowest }: ClusterStatus["protocol"]): string =>
  lowest === highest ? String(highest) : `${lowest} to ${highest}`

/** `workers` are the answers of the node's workers, or only `status` if it has none. */
const statusLines = (status: ClusterStatus, workers: ReadonlyArray<ClusterStatus>): ReadonlyArray<string> => [
  ...aligned([
    ["cluster", plain(status.cluster)],
    ...workers.map(({ address, node, state }, index) => [
      index === 0 ? "node" : "",
      `${plain(node)} at ${plain(address)}, ${states[state]}`
    ]),
    ["program", `emqttd ${status.program}, protocol ${protocolText(status.protocol)}`],
    ["secret", secretText[status.secrets] ?? "two are valid: it is being changed"],
    [
      "majority",
      status.majority
        ? "seen"
        : `NOT seen: this node sees half of the members or fewer, and ${minority[status.minority]}`
    ],
    [
      "sessions",
      `${status.sessions.held} on this node, ${status.sessions.known} in its part of the directory, ${status.sessions.moving} moving`
    ],
    ...status.members.filter(({ link }) => link === "down").map(({ link_fault, name }) => [
      "no link",
      `${plain(name)}: ${link_fault === "" ? "not tried yet" : plain(link_fault)}`
    ]),
    ...status.unreachable.map(({ address, reason }) => ["unreachable", `${address}: ${plain(reason)}`])
  ]),
  "",
  ...aligned([
    ["MEMBER", "STATUS", "SINCE", "LINK", "SINCE", "ADDRESS", "PROGRAM", "UNACKNOWLEDGED", "QUEUED"],
    ...status.members.map((member) => [
      plain(member.name),
      member.status,
      timeText(member.since),
      member.link,
      member.link_since === null ? "-" : timeText(member.link_since),
      plain(member.address),
      member.program === "" ? "-" : plain(member.program),
      String(member.owed_messages),
      `${member.queued_bytes} bytes`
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

export const clusterStatus = (target: Target): Told =>
  Effect.gen(function* () {
    const { missing, there: [first, ...rest] } = yield* askThere(target, (node) => node.cluster.status())
    const workers = [first, ...rest].map(({ answer, worker }) => ({ worker, ...answer }))
    const answer = combinedCluster([first.answer, ...rest.map(({ answer }) => answer)])
    if (workers.length + missing.length === 1) yield* print(target, answer, (status) => statusLines(status, [status]))
    else yield* print(target, { ...answer, workers, missing }, (status) => statusLines(status, workers))
    yield* tellMissing(missing)
    if (!answer.majority) return yield* exitWith(ExitCode.Refused, [])
  })

/** Every worker joins, because each worker is a separate member. */
export const clusterJoin = (target: Target, address: string): Told =>
  Effect.gen(function* () {
    const [{ node }] = yield* askEach(target, (node) => node.cluster.join({ payload: { address } }))
    yield* print(target, { node }, () => [`joined: ${plain(node)}`])
  })

/**
 * All workers leave at the same time, and none moves its sessions to another worker of this node. If a worker does not
 * answer, none leaves.
 */
export const clusterLeave = (target: Target): Told =>
  Effect.gen(function* () {
    const names = (yield* askEach(target, (node) => node.cluster.status())).map(({ node }) => node)
    yield* askEach(target, (node) => node.cluster.leave({ payload: { not_to: names } }))
    yield* print(target, { left: true }, () => ["left the cluster"])
  })

/** Removes one member, or all workers of a node: `n@host` stands for `n-1@host`, `n-2@host` and so on. */
export const clusterRemove = (target: Target, name: string): Told =>
  Effect.gen(function* () {
    const { members } = yield* ask(target, (node) => node.cluster.status())
    const all = members.map(({ name }) => name)
    const workers = all.filter((one) => one !== name && nodeOfWorker(one) === name)
    const names = all.includes(name) || workers.length === 0 ? [name] : workers
    for (const one of names) yield* ask(target, (node) => node.cluster.remove({ params: { name: one } }))
    yield* print(target, { removed: name, members: names }, () => names.map((one) => `removed: ${plain(one)}`))
  })
