// The tables of the shared database: the members with their leases and stores, and the owners of the sessions.
// It keeps the contracts of SharedDatabase and OwnerTable, and promises no more than they do.
import { changedRow } from "../../support/changedRow.ts"
import { Deferred, Effect } from "effect"
import { type Changes, type Engine, type StoreFailure, storeFailure } from "../../../src/store/Engine.ts"
import { type OwnerChange, type OwnerRow, type OwnerTable, Stage } from "../../../src/store/shared/OwnerTable.ts"
import type {
  LeaseRequest,
  MemberRow,
  Roster,
  SharedDatabase,
  Tenure
} from "../../../src/store/shared/SharedDatabase.ts"
import { DatabaseConnection, DatabaseServer, type QueryResult } from "./DatabaseServer.ts"
import { StoreContent } from "./Disk.ts"
import type { Network } from "./Network.ts"
import { type Rewound, Standby } from "./Standby.ts"

interface Member {
  row: Omit<MemberRow, "holder">
  /** The connection of the holder. Null: it has released the lease. */
  holder: DatabaseConnection | null
  /** The token of the lease under which the store was opened. */
  writer: number
  /** Set if a member that has noticed lost commits has released the lease. */
  stoppedFor?: Rewound | undefined
  /** The number of failovers at the last commit. Undefined if the last holder has stopped in order. */
  timeline?: number | undefined
  readonly content: StoreContent
}

/** The writes of one holder. */
interface Writes {
  /** Makes a write, unless the database lacks an earlier one. The holder remembers it if it `counts`. */
  <A>(connection: DatabaseConnection, run: () => QueryResult<A>, counts?: "renewal" | "commit"): QueryResult<A>
  readonly whenLost: Effect.Effect<never, StoreFailure>
  /** True if each further write fails. */
  readonly areRefused: () => boolean
}

const queryMillis = 5_000
const commitMillis = 30_000

const takenOver = Effect.fail(storeFailure("locked", "another emqttd has taken over this store"))

const wentBack = Effect.fail(storeFailure("damaged", "the database has gone back in time"))

export class Database {
  readonly standby: Standby
  readonly server: DatabaseServer
  readonly members = new Map<string, Member>()
  readonly owners = new Map<string, OwnerRow>()
  /** The schemas that nodes have used before they joined. */
  readonly namedStores = new Map<string, StoreContent>()
  private readonly onOwnerChange: (clientId: string) => void
  private lastLease = 0
  private lastToken = 0
  private removedEpoch = 0

  constructor(network: Network, onOwnerChange: (clientId: string) => void = () => {}) {
    this.onOwnerChange = onOwnerChange
    this.server = new DatabaseServer(network)
    this.standby = new Standby(network.world)
  }

  /** Returns the function that puts all tables back to their present state. */
  lag(): () => void {
    const { lastLease, lastToken, removedEpoch } = this
    const members = Array.from(this.members.values(), (member) => ({ ...member, content: member.content.clone() }))
    const owners = [...this.owners]
    return this.standby.lag(() => {
      this.trace("goes back in time")
      Object.assign(this, { lastLease, lastToken, removedEpoch })
      this.members.clear()
      this.owners.clear()
      for (const member of members) this.members.set(member.row.name, member)
      for (const [clientId, row] of owners) this.owners.set(clientId, row)
    })
  }

  /** The database as the running process sees it. */
  connect(): SharedDatabase {
    const connection = new DatabaseConnection(this.server, queryMillis)
    return {
      id: "simulated",
      call: (name) =>
        connection.query(() => {
          const member = this.members.get(name)
          if (member !== undefined) member.row = { ...member.row, calls: member.row.calls + 1 }
          return Effect.succeed({ ...this.roster(connection), removedEpoch: this.removedEpoch })
        }),
      take: (request) => Effect.suspend(() => this.take(request))
    }
  }

  private roster({ contact }: DatabaseConnection): Roster {
    const stateOf = (holder: DatabaseConnection | null) =>
      holder === null ? "released" : this.server.isPooled ? "unknown" : holder.looksOpen ? "connected" : "disconnected"
    return {
      contact,
      members: Array.from(this.members.values(), ({ holder, row }) => ({ ...row, holder: stateOf(holder) }))
    }
  }

  private take({ epoch, host, name, seen }: LeaseRequest): ReturnType<SharedDatabase["take"]> {
    const connection = new DatabaseConnection(this.server, queryMillis)
    const taken = connection.query(() => {
      const before = this.members.get(name)
      if (before?.row.token !== seen?.token || before?.row.beats !== seen?.beats) return Effect.undefined
      const row = {
        calls: 0,
        stage: Stage.Registered,
        ...before?.row,
        name,
        host,
        epoch,
        beats: 0,
        token: ++this.lastLease
      }
      this.members.set(name, {
        writer: 0,
        content: before?.content ?? this.namedStores.get(name) ?? new StoreContent(),
        ...before,
        row,
        holder: connection,
        stoppedFor: undefined
      })
      this.trace(`${host || name} takes the lease of ${name}`)
      return Effect.succeed(this.tenure(connection, row))
    })
    const release = () =>
      connection.query(() => {
        const member = this.members.get(name)
        if (member?.holder === connection) Object.assign(member, { holder: null, timeline: undefined })
        return Effect.void
      })
    return Effect.tap(taken, () => Effect.addFinalizer(() => Effect.ignore(release())))
  }

  private writesOf({ host, name, token }: Member["row"]): Writes {
    const { standby } = this
    const known = { taken: ++standby.transactions, renewal: 0, commit: 0 }
    const noticed = Deferred.makeUnsafe<Rewound>()
    const lossNow = () => {
      const member = this.members.get(name)
      return Object.values(known).map((one) => standby.lossOf(one)).find((one) => one !== undefined) ??
        (member?.row.token === token ? member.stoppedFor : undefined)
    }
    const marker = new DatabaseConnection(this.server, queryMillis)
    const mark = (rewound: Rewound) =>
      marker.query(() => {
        const isFirst = this.members.get(name)?.stoppedFor === undefined
        for (const member of this.members.values()) {
          if (isFirst) Object.assign(member, { holder: null, stoppedFor: rewound })
          if (isFirst || member.row.name === name) standby.mark(member.content, rewound)
        }
        return Effect.void
      })
    const write = <A>(connection: DatabaseConnection, run: () => QueryResult<A>, counts?: "renewal" | "commit") =>
      Effect.suspend(() => {
        let [transaction, loss] = [0, undefined]
        const made = connection.query(() => {
          transaction = ++standby.transactions
          return (loss = lossNow()) === undefined ? run() : wentBack
        })
        return Effect.onExit(made, (exit) =>
          Effect.sync(() => {
            if (exit._tag === "Failure") return void (loss && Deferred.doneUnsafe(noticed, Effect.succeed(loss)))
            if (counts !== undefined) known[counts] = transaction
            if (counts === "commit" && host === "") standby.files.set(name, transaction)
          }))
      })
    const marking = Effect.flatMap(Deferred.await(noticed), (loss) => Effect.retry(mark(loss), { times: 2 }))
    return Object.assign(write, {
      areRefused: () => lossNow() !== undefined,
      whenLost: Effect.andThen(Effect.ignore(marking), wentBack)
    })
  }

  private tenure(connection: DatabaseConnection, row: Member["row"]): Tenure {
    const { host, name, token } = row
    const write = this.writesOf(row)
    const withLease = <A>(
      run: (member: Member) => A,
      otherwise: QueryResult<A> = takenOver,
      counts?: "renewal"
    ): QueryResult<A> =>
      write(connection, () => {
        const member = this.members.get(name)
        return member?.row.token === token ? Effect.succeed(run(member)) : otherwise
      }, counts)
    const beginRun = (member: Member) => {
      const loss = host === "" ? this.standby.lossOf(this.standby.files.get(name)) : undefined
      if (loss !== undefined) this.standby.mark(member.content, loss)
      if (host === "") this.standby.files.delete(name)
      const { rewinds } = this.standby
      if (member.timeline < rewinds.length) this.standby.mark(member.content, rewinds[member.timeline], true)
      return Object.assign(member, { writer: token, timeline: rewinds.length }).content
    }
    const owners: OwnerTable = {
      change: (changes, minToken) => withLease(() => this.change(name, changes, minToken)),
      readOwn: (after, limit) =>
        withLease(() =>
          [...this.owners.keys()].filter((clientId) => this.owners.get(clientId).node === name && clientId > after)
            .sort().slice(0, limit).map((clientId) => ({ clientId, token: this.owners.get(clientId).token }))
        ),
      reach: (stage) =>
        withLease((member) => {
          member.row = { ...member.row, stage: Math.max(member.row.stage, stage) as Stage }
          return new Map(Array.from(this.members.values(), ({ row }) => [row.name, row.stage]))
        })
    }
    return {
      schema: `member_${name}`,
      owners,
      writesAreRefused: write.areRefused,
      renew: withLease(
        (member) => {
          member.row = { ...member.row, beats: member.row.beats + 1 }
          return this.roster(connection)
        },
        Effect.undefined,
        "renewal"
      ),
      openStore: Effect.map(
        withLease(beginRun),
        (content) => this.engine(row, content, write)
      ),
      remove: withLease(() => this.remove(name), Effect.void)
    }
  }

  private change(name: string, changes: ReadonlyArray<OwnerChange>, minToken: number) {
    const fresh = this.lastToken = Math.max(this.lastToken + 1, minToken)
    return changes.map((change) => {
      const { _tag, clientId } = change
      const row = changedRow(this.owners.get(clientId), change, name, fresh)
      if (row === undefined) this.owners.delete(clientId)
      else this.owners.set(clientId, row)
      this.trace(`${_tag} of ${clientId} by ${name}: ${JSON.stringify(row)}`)
      this.onOwnerChange(clientId)
      return row
    })
  }

  private remove(name: string): void {
    this.trace(`${name} is removed`)
    this.removedEpoch = Math.max(this.removedEpoch, this.members.get(name).row.epoch)
    this.members.delete(name)
    for (const [clientId, { node }] of this.owners) if (node === name) this.owners.delete(clientId)
  }

  private engine({ name, token }: Member["row"], opened: StoreContent, write: Writes): Engine {
    /** A standby has a copy of the store. */
    let content = opened
    const current = () => content = this.members.get(name)?.writer === token ? this.members.get(name).content : content
    const [writer, reader] = [commitMillis, commitMillis].map((millis) => new DatabaseConnection(this.server, millis))
    const read = (method: string) => (...given: ReadonlyArray<unknown>) =>
      reader.query(() => current().engine[method](...given))
    const reads = ["readSessions", "readDeliveries", "nextDelivery", "readRetained", "readRecords"]
    let [sent, written] = [0, 0]
    const commit = (changes: Changes, now: number) => {
      const attempt = ++sent
      return write(writer, () => {
        if (this.members.get(name)?.writer !== token) return takenOver
        // A new connection of a writer ends the former one. So an attempt does not take effect after a later one.
        if (attempt < written) return Effect.void
        written = attempt
        this.members.get(name).timeline = this.standby.rewinds.length
        return current().write(changes, now)
      }, "commit")
    }
    const stats = reader.query(() => current().engine.stats)
    const methods = Object.fromEntries(reads.map((method) => [method, read(method)]))
    const standby = { get: () => this.standby.exists ? "asynchronous" : "none" }
    const own = { highest: { ...content.highest }, commit, stats, whenLost: write.whenLost }
    return Object.assign(Object.create(content.engine, { standby }), methods, own)
  }

  private trace(line: string): void {
    this.server.network.world.trace?.(`database: ${line}`)
  }
}
