// The part of this member in a backup of its cluster. It takes the steps that the leading member asks for.
// Invariants: a member takes part in one backup at a time. A backup for which nobody asks ends by itself.
import { Effect, Option } from "effect"
import * as path from "node:path"
import { nodeOfWorker } from "../../config/workerSettings.ts"
import { LiveCopy } from "../../store/backup/LiveCopy.ts"
import { storeFile } from "../../store/openEngine.ts"
import { possibleStores } from "../../store/workers/WorkerStore.ts"
import { asRefused, NotFound, refuse, type Refused } from "../errors.ts"
import { Author, ctlPrincipal } from "../Principal.ts"
import { type ManagedNode, nodeName } from "../server/ManagedNode.ts"
import type { BackupPiece, BackupStep, StepTaken } from "./api.ts"

const idleMillis = 30_000
/** Another member that passes the request on waits 2 s for the response. */
const readMillis = 500

/** Only the local `emqttd ctl` gets stored secrets and private keys. The leading member passes its principal on. */
export const getsSecrets: Effect.Effect<boolean> = Author.useSync((name) => name === ctlPrincipal.name)

export class MemberBackup {
  private readonly node: ManagedNode
  /** Empty if there is no backup. */
  private id = ""
  private copy: LiveCopy | undefined
  private idle: ReturnType<typeof setTimeout> | undefined

  constructor(node: ManagedNode) {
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
    const { settings } = this.node.services
    const { node, store } = settings
    if (this.node.engine === undefined) return refuse("it keeps its data only in memory")
    if (store.engine === "postgres") return refuse("its store is in PostgreSQL; use pg_dump")
    if (this.id !== "" || this.copy?.hasThreadEnded === false) {
      return refuse("another backup is under way")
    }
    this.id = id
    const dataDir = path.resolve(node.dataDir, node.worker > 1 ? ".." : ".")
    const files = possibleStores({ ...settings, node: { ...node, dataDir } }).map(({ file }) => file)
    this.copy = new LiveCopy(path.resolve(storeFile(node.dataDir)), { files, hasSecrets })
    return Effect.void
  }

  private copyOf(id: string): Effect.Effect<LiveCopy, NotFound> {
    if (id !== this.id || this.copy === undefined) return new NotFound({ message: "there is no such backup" })
    clearTimeout(this.idle)
    this.idle = setTimeout(() => {
      this.node.services.log.warning("cluster: backup given up, because nobody asks for it", {})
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
    const { clusteredNode, services: { settings: { node: { worker } } } } = this.node
    const member = nodeName(this.node)
    // After its start, a member knows absent members only from its store.
    const others = new Set([...clusteredNode?.otherNodes.members() ?? [], ...clusteredNode?.routes.others() ?? []])
    const node = (worker === 0 ? undefined : nodeOfWorker(member)) ?? member
    return { member, node, worker: Math.max(1, worker), others: [...others] }
  }
}
