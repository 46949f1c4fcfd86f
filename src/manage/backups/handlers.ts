// Leads a backup of the cluster, and passes the copies of other members on to the HTTP client.
// Invariant: no member lets its commits go on before all members have their snapshots (store/sqlite/snapshots.ts).
// Otherwise the backup fails.
import { Effect, Schema } from "effect"
import { randomUUID } from "node:crypto"
import { differenceOf, withoutSecrets } from "../../config/stored/shownValues.ts"
import { hasPrivateKey } from "../../platform/pem.ts"
import { refuse } from "../errors.ts"
import { Author } from "../Principal.ts"
import { type Handlers, logChange } from "../server/Handlers.ts"
import { type ManagedNode, oncePerNode } from "../server/ManagedNode.ts"
import { jsonOf, type OtherNodes, requestOf, whyRefused } from "../server/OtherNodes.ts"
import { BackupPiece, type BackupsApi, type BackupStep, StepTaken } from "./api.ts"
import { getsSecrets, MemberBackup } from "./MemberBackup.ts"

const ownPartOf = oncePerNode((node) => new MemberBackup(node))

export const handlers: Handlers<typeof BackupsApi> = (node) => {
  const cluster = node.clusteredNode === undefined
    ? Effect.fail(noCluster)
    : Effect.succeed(node.clusteredNode.otherNodes)
  return {
    begin: Effect.fnUntraced(function* () {
      const nodes = yield* cluster
      const id = randomUUID()
      const taken = yield* Effect.onError(takeSnapshots(node, nodes, id), () => end(node, nodes, id))
      yield* logChange(node, "cluster: backup begun", { members: taken.length })
      const stores = taken.map(({ member, node, worker }) => ({ member, node, worker }))
      const left_out = (yield* getsSecrets) ? [] : secretsOf(node)
      return { id, stores, ...(left_out.length === 0 ? {} : { left_out }) }
    }),
    read: Effect.fnUntraced(function* ({ params: { id, member }, query: { position = 0 } }) {
      const nodes = yield* cluster
      if (member === nodes.self) return yield* ownPartOf(node).read(id, position)
      const path = `${pathOf(id)}/stores/${encodeURIComponent(member)}?position=${position}`
      return yield* Effect.mapError(ask(nodes, member, path, undefined, BackupPiece), (reason) => failed([reason]))
    }),
    end: ({ params: { id } }) => Effect.flatMap(cluster, (nodes) => end(node, nodes, id)),
    step: ({ params: { id }, payload: { step } }) => Effect.andThen(cluster, ownPartOf(node).take(id, step))
  }
}

const secretsOf = ({ builtIn, nodeSettings: { revisions: { latest } } }: ManagedNode): ReadonlyArray<string> => [
  ...differenceOf(latest.values, withoutSecrets(latest.values)).map(({ key }) => key),
  ...builtIn.uploads.all().filter(({ text }) => hasPrivateKey(text)).map(({ name }) => name)
]

const noCluster = refuse("this node is in no cluster. Use emqttd store backup.")

const failed = (reasons: ReadonlyArray<string>) => refuse(`no backup: ${reasons.join("; ")}`)

const pathOf = (id: string): string => `/api/v1/backups/${encodeURIComponent(id)}`

const allMembers = ({ members, self, workers }: OtherNodes): ReadonlyArray<string> => [
  ...new Set([self, ...workers, ...members()])
]

const takeSnapshots = Effect.fnUntraced(function* (node: ManagedNode, nodes: OtherNodes, id: string) {
  const members = allMembers(nodes)
  const onAll = Effect.fnUntraced(function* (step: BackupStep) {
    const [taken, reasons] = yield* Effect.partition(members, (member) => takeStep(node, nodes, member, id, step), {
      concurrency: "unbounded"
    })
    if (reasons.length > 0) return yield* failed(reasons)
    const unknown = new Set(taken.flatMap(({ others }) => others).filter((other) => !members.includes(other)))
    if (unknown.size > 0) return yield* failed([...unknown].map((member) => `${member}: there is no link to it`))
    return taken
  })
  // A busy member may need too long for its first request, because it has to load the code.
  yield* Effect.retry(onAll("prepare"), { times: 3 })
  yield* onAll("hold")
  return yield* onAll("release")
})

/** A member that does not get this request ends its part by itself. */
const end = (node: ManagedNode, nodes: OtherNodes, id: string): Effect.Effect<void> =>
  Effect.forEach(allMembers(nodes), (member) => Effect.ignore(takeStep(node, nodes, member, id, "end")), {
    concurrency: "unbounded",
    discard: true
  })

/** Fails with the member's name and its reason. */
const takeStep = (node: ManagedNode, nodes: OtherNodes, member: string, id: string, step: BackupStep) =>
  member === nodes.self
    ? Effect.mapError(ownPartOf(node).take(id, step), ({ message }) => `${member}: ${message}`)
    : ask(nodes, member, `${pathOf(id)}/steps`, { step }, StepTaken)

/** Sends a POST if there is a payload, and else a GET. */
const ask = Effect.fnUntraced(
  function* <A>(
    nodes: OtherNodes,
    member: string,
    path: string,
    payload: object | undefined,
    success: Schema.Codec<A>
  ) {
    const by = { name: yield* Author, role: "administrator" }
    const request = requestOf(by, payload === undefined ? "GET" : "POST", path, payload)
    const response = yield* Effect.promise(() => nodes.ask(member, request))
    if ("reason" in response) return yield* Effect.fail(response.reason)
    if (response.status === 404 && payload !== undefined) {
      return yield* Effect.fail("its release has no backups of clusters, or it has just restarted")
    }
    if (response.status !== 200) return yield* Effect.fail(whyRefused(response))
    return yield* Effect.mapError(Schema.decodeUnknownEffect(success)(jsonOf(response)), ({ message }) => message)
  },
  (response, _, member) => Effect.mapError(response, (reason) => `${member}: ${reason}`)
)
