// Leads a backup of the cluster, takes the steps of this member, and passes the copies of other members on to the HTTP
// client.
// Invariant: no member lets its commits go on before all members have their snapshots (store/sqlite/snapshots.ts).
// Otherwise the backup fails.
import { Effect, Option, Schema } from "effect"
import { randomUUID } from "node:crypto"
import * as path from "node:path"
import { errorMessage } from "../../base/std/errors.ts"
import { differenceOf, withoutSecrets } from "../../config/stored/shownValues.ts"
import { nodeOfWorker } from "../../config/workerSettings.ts"
import { asRefused, NotFound, refuse, type Refused } from "../../manage/errors.ts"
import { Author, ctlPrincipal } from "../../manage/Principal.ts"
import { type Handlers, logChange } from "../../manage/server/Handlers.ts"
import { nodeName, type Parts } from "../../manage/server/NodeParts.ts"
import { jsonOf, type OtherNodes, requestOf, whyRefused } from "../../manage/server/OtherNodes.ts"
import { callerIsTold } from "../../metrics/generalAlerts.ts"
import { storeFile } from "../../store/openEngine.ts"
import { possibleStores } from "../../store/workers/WorkerStore.ts"
import { BackupPiece, type BackupsApi, type BackupStep, StepTaken } from "./api.ts"
import { LiveCopy } from "./LiveCopy.ts"
import { manifestOf, withoutSecretFiles } from "./Manifest.ts"
import { seriesOf } from "./schedule/BackupCatalog.ts"
import { handlersOfNode, type NodeNeeds } from "./ofNode.ts"
import { redactionOf } from "./Redaction.ts"

type Needs = NodeNeeds & Parts<"builtIn" | "clusteredNode">

export const handlers: Handlers<typeof BackupsApi, Needs> = (node) => {
  const own = new MemberBackup(node)
  const cluster = node.clusteredNode === undefined
    ? Effect.fail(noCluster)
    : Effect.succeed(node.clusteredNode.otherNodes)
  return {
    ...handlersOfNode(node),
    begin: Effect.fnUntraced(function* () {
      const nodes = yield* cluster
      const id = randomUUID()
      const taken = yield* Effect.onError(takeSnapshots(own, nodes, id), () => end(own, nodes, id))
      yield* logChange(node, "cluster: backup begun", { members: taken.length })
      const stores = taken.map(({ member, node, worker }) => ({ member, node, worker }))
      const left_out = (yield* getsSecrets) ? [] : secretsOf(node)
      return { id, stores, ...(left_out.length === 0 ? {} : { left_out }) }
    }),
    read: Effect.fnUntraced(function* ({ params: { id, member }, query: { position = 0 } }) {
      const nodes = yield* cluster
      if (member === nodes.self) {
        const piece = yield* own.read(id, position)
        if (position > 0 || piece.size === null) return piece
        const { clock } = node.scheduler
        const { base } = node.nodeSettings.inForce
        const manifest = yield* Effect.try({
          try: () => manifestOf(base, clock.toSystemTime(clock.now()), seriesOf(base.settings.node.dataDir)),
          catch: (error) => failed([`${member}: ${errorMessage(error)}`])
        })
        return { ...piece, manifest: (yield* getsSecrets) ? manifest : withoutSecretFiles(manifest) }
      }
      const path = `${pathOf(id)}/stores/${encodeURIComponent(member)}?position=${position}`
      return yield* Effect.mapError(ask(nodes, member, path, undefined, BackupPiece), (reason) => failed([reason]))
    }),
    end: ({ params: { id } }) => Effect.flatMap(cluster, (nodes) => end(own, nodes, id)),
    step: ({ params: { id }, payload: { step } }) => Effect.andThen(cluster, own.take(id, step))
  }
}

const secretsOf = (
  { builtIn, nodeSettings: { revisions: { catalog, latest } } }: Parts<"builtIn" | "nodeSettings">
): ReadonlyArray<string> => [
  ...differenceOf(catalog, latest.values, withoutSecrets(catalog, latest.values)).map(({ key }) => key),
  ...builtIn.records.all.flatMap(({ keysWithSecrets }) => keysWithSecrets)
]

const noCluster = refuse("this node is in no cluster. Use emqttd store backup.")

const failed = (reasons: ReadonlyArray<string>) => refuse(`no backup: ${reasons.join("; ")}`)

const pathOf = (id: string): string => `/api/v1/backups/${encodeURIComponent(id)}`

const allMembers = ({ members, self, workers }: OtherNodes): ReadonlyArray<string> => [
  ...new Set([self, ...workers, ...members()])
]

const takeSnapshots = Effect.fnUntraced(function* (own: MemberBackup, nodes: OtherNodes, id: string) {
  const members = allMembers(nodes)
  const onAll = Effect.fnUntraced(function* (step: BackupStep) {
    const [taken, reasons] = yield* Effect.partition(members, (member) => takeStep(own, nodes, member, id, step), {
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
const end = (own: MemberBackup, nodes: OtherNodes, id: string): Effect.Effect<void> =>
  Effect.forEach(allMembers(nodes), (member) => Effect.ignore(takeStep(own, nodes, member, id, "end")), {
    concurrency: "unbounded",
    discard: true
  })

/** Fails with the member's name and its reason. */
const takeStep = (own: MemberBackup, nodes: OtherNodes, member: string, id: string, step: BackupStep) =>
  member === nodes.self
    ? Effect.mapError(own.take(id, step), ({ message }) => `${member}: ${message}`)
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
      return yield* Effect.fail("it has just restarted")
    }
    if (response.status !== 200) return yield* Effect.fail(whyRefused(response))
    return yield* Effect.mapError(Schema.decodeUnknownEffect(success)(jsonOf(response)), ({ message }) => message)
  },
  (response, _, member) => Effect.mapError(response, (reason) => `${member}: ${reason}`)
)

/** A member drops its copy after this time without a request, in ms. */
const idleMillis = 30_000
/** Another member that passes the request on waits 2 s for the response. */
const readMillis = 500

/** Only the local `emqttd ctl` gets stored secrets and private keys. The leading member passes its principal on. */
const getsSecrets: Effect.Effect<boolean> = Author.useSync((name) => name === ctlPrincipal.name)

/**
 * The part of this member in a backup of its cluster. It takes the steps that the leading member asks for.
 * Invariants: a member takes part in one backup at a time. A backup for which nobody asks ends by itself.
 */
class MemberBackup {
  private readonly node: Needs
  /** Empty if there is no backup. */
  private id = ""
  private copy: LiveCopy | undefined
  private idle: ReturnType<typeof setTimeout> | undefined

  constructor(node: Needs) {
    this.node = node
  }

  take(id: string, step: BackupStep): Effect.Effect<StepTaken, NotFound | Refused> {
    return Effect.gen({ self: this }, function* () {
      if (step === "end") {
        if (id === this.id) this.end()
        return this.describe()
      }
      if (step === "prepare" && id !== this.id) yield* this.begin(id, yield* getsSecrets)
      yield* Effect.mapError((yield* this.copyOf(id))[step], asRefused)
      return this.describe()
    })
  }

  read(id: string, position: number): Effect.Effect<BackupPiece, NotFound | Refused> {
    return Effect.flatMap(this.copyOf(id), (copy) =>
      copy.read(position).pipe(
        Effect.mapError(asRefused),
        Effect.timeoutOption(readMillis),
        Effect.map(Option.match({
          onNone: () => ({ size: null, bytes: "" }),
          onSome: ({ bytes, size }) => ({ size, bytes: Buffer.from(bytes).toString("base64") })
        }))
      ))
  }

  private begin(id: string, hasSecrets: boolean): Effect.Effect<void, Refused> {
    const { currentSettings: settings } = this.node
    const { node, store } = settings
    if (this.node.engine === undefined) return refuse("it keeps its data only in memory")
    if (store.engine === "postgres") return refuse("its store is in PostgreSQL; use pg_dump")
    if (this.id !== "" || this.copy?.hasThreadEnded === false) {
      return refuse("another backup is under way")
    }
    this.id = id
    const dataDir = path.resolve(node.dataDir, node.worker > 1 ? ".." : ".")
    const files = possibleStores({ ...settings, node: { ...node, dataDir } }).map(({ file }) => file)
    this.copy = new LiveCopy(
      path.resolve(storeFile(node.dataDir)),
      files,
      hasSecrets ? undefined : redactionOf(this.node.recordKinds)
    )
    return Effect.void
  }

  private copyOf(id: string): Effect.Effect<LiveCopy, NotFound> {
    if (id !== this.id || this.copy === undefined) return new NotFound({ message: "there is no such backup" })
    clearTimeout(this.idle)
    this.idle = setTimeout(() => {
      this.node.log.warning("cluster: backup given up, because nobody asks for it", {}, callerIsTold)
      this.end()
    }, idleMillis)
    this.idle.unref()
    return Effect.succeed(this.copy)
  }

  private end(): void {
    clearTimeout(this.idle)
    this.id = ""
    this.copy?.end()
  }

  private describe(): StepTaken {
    const { clusteredNode, currentSettings: { node: { worker } } } = this.node
    const member = nodeName(this.node)
    // After its start, a member knows absent members only from its store.
    const others = new Set([
      ...clusteredNode?.otherNodes.members() ?? [],
      ...clusteredNode?.routes.others() ?? []
    ])
    const node = (worker === 0 ? undefined : nodeOfWorker(member)) ?? member
    return { member, node, worker: Math.max(1, worker), others: [...others] }
  }
}
