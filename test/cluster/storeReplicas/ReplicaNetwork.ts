// Members that have only a SQLite store and the part that replicates it. Their files are real, and their links are in
// memory. Time passes only in `pass`, so a slow disk causes no time-out.
import { Effect, Exit, FiberSet, Scope } from "effect"
import * as fs from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { chooseHolder } from "../../../src/cluster/storeReplicas/chooseHolder.ts"
import { StoreReplicas } from "../../../src/cluster/storeReplicas/StoreReplicas.ts"
import { Counters } from "../../../src/metrics/Counters.ts"
import { type Changes, noChanges } from "../../../src/store/Engine.ts"
import { isOfReplication } from "../../../src/store/replication/records.ts"
import { replicaFiles } from "../../../src/store/replication/ReplicaFiles.ts"
import { ReplicationLog } from "../../../src/store/replication/ReplicationLog.ts"
import { openSqlite } from "../../../src/store/sqlite/SqliteEngine.ts"
import { eventually } from "../../support/eventually.ts"
import { assertSameContent, storeContent } from "../../support/storeContent.ts"
import { MemoryNetwork } from "../MemoryBus.ts"

const run = Effect.runPromise

export const contentOf = (engine) =>
  Effect.map(
    storeContent(engine),
    (all) => ({ ...all, records: all.records.filter(({ kind }) => !isOfReplication(kind)) })
  )

export class Member {
  readonly name: string
  readonly counters = new Counters()
  readonly scope = Scope.makeUnsafe()
  folder: string
  log: ReplicationLog
  replicas: StoreReplicas
  freeBytes = Infinity
  isEnabled = true
  refusal: string | undefined

  constructor(name: string, folder: string) {
    this.name = name
    this.folder = folder
  }

  get status() {
    return this.replicas.statuses.get(this.name)
  }

  get snapshots(): number {
    return this.counters.cluster_replica_snapshots_total
  }

  commit(changes: Changes = noChanges): Promise<void> {
    return run(this.log.commit(changes, 1_000 + this.log.position.commit))
  }

  holds(): ReadonlyArray<string> {
    return this.replicas.holder.list().map(({ owner }) => owner)
  }

  folders(parent = "replicas"): ReadonlyArray<string> {
    return fs.existsSync(join(this.folder, parent)) ? fs.readdirSync(join(this.folder, parent)) : []
  }
}

export class ReplicaNetwork {
  readonly links = new MemoryNetwork({ delayMillis: 0 })
  readonly members = new Map<string, Member>()
  /** The data directory of each member's next start. */
  readonly folders = new Map<string, string>()
  private readonly directory = fs.mkdtempSync(join(tmpdir(), "emqttd-replicas-"))
  private starts = 0
  private readonly pump = setInterval(() => {
    this.links.advance(0)
    for (const { parts } of this.links.nodes.values()) parts.tick(this.links.now)
  }, 1)

  /** `worker` and `machine` come from a name such as "a2". */
  async start(name: string, { isLinked = true, maxBytes = 0 } = {}): Promise<Member> {
    const folder = this.folders.get(name) ?? this.newFolder()
    this.folders.set(name, folder)
    const member = new Member(name, folder)
    const options = { durability: "process", log: () => {} } as const
    await run(Scope.provide(
      Effect.gen({ self: this }, function* () {
        member.log = yield* ReplicationLog.open(
          yield* openSqlite({ ...options, maxBytes, file: join(folder, "store.sqlite") })
        )
        // Each start of a node records its epoch.
        yield* Effect.promise(() => member.commit())
        const bus = this.links.node(name, ++this.starts)
        member.replicas = new StoreReplicas({
          bus,
          replication: member.log,
          files: { ...replicaFiles(folder, options), freeBytes: () => member.freeBytes },
          counters: member.counters,
          log: { info: () => {}, warning: () => {} },
          since: 1,
          stores: 1,
          now: () => this.links.now,
          fork: (work) => void fork(work),
          upkeep: () => Effect.never,
          forceCommit: () => {},
          isEnabled: () => member.isEnabled,
          isMember: () => true,
          isRunning: (other) => bus.peers.has(other),
          hasStopped: () => false,
          refusal: () => member.refusal,
          choose: (names) =>
            chooseHolder(
              { machine: name[0], worker: Number(name[1] ?? 1) - 1 },
              names.map((other) => ({ name: other, machine: other[0], isOnSameHost: false }))
            )
        })
        yield* member.replicas.holder.start
        const fork = yield* FiberSet.makeRuntime()
        bus.add(member.replicas)
      }),
      member.scope
    ))
    this.members.set(name, member)
    if (isLinked) { for (const other of this.members.keys()) if (other !== name) this.links.connect(name, other) }
    return member
  }

  async stop(name: string): Promise<void> {
    const { scope } = this.members.get(name)
    this.members.delete(name)
    this.links.kill(name)
    await run(Scope.close(scope, Exit.void))
  }

  /** The next start has the files as kill -9 leaves them. */
  async kill(name: string): Promise<void> {
    const copy = this.copyOf(name)
    await this.stop(name)
    this.folders.set(name, copy)
  }

  /** No commit may run meanwhile. */
  copyOf(name: string): string {
    const copy = this.newFolder()
    fs.cpSync(this.folders.get(name), copy, { recursive: true, filter: (file) => !/(-shm|\.lock)$/.test(file) })
    return copy
  }

  pass(millis: number): void {
    this.links.advance(millis)
  }

  /** Until the holder has all commits of the owner. Then it compares the two stores. */
  async level(owner: Member, holder: Member): Promise<void> {
    await eventually(
      `${holder.name} has a current replica of ${owner.name}`,
      () => owner.status.state === "current" && owner.status.holder === holder.name,
      { pauseMillis: 1 }
    )
    await this.compare(owner, holder)
  }

  async compare(owner: Member, holder: Member): Promise<void> {
    assertSameContent(
      await run(holder.replicas.holder.read(owner.name, contentOf)),
      await run(contentOf(owner.log.engine))
    )
  }

  async end(): Promise<void> {
    clearInterval(this.pump)
    for (const name of [...this.members.keys()]) await this.stop(name)
    fs.rmSync(this.directory, { recursive: true, force: true })
  }

  private newFolder(): string {
    return fs.mkdtempSync(join(this.directory, "data-"))
  }
}
