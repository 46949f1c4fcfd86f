// Books the traffic of this node's connections to their devices, by day and month. A connection keeps its counts until
// it ends, somebody asks, or a round adds them to the store. A round comes once an hour and at the end of a day.
// Invariant: each byte is in one place: its connection, `unsaved`, or the records of its day and its month.
import { Effect, FiberSet, type Scope, Semaphore } from "effect"
import { inSlices, type Work } from "../../../base/otp/inSlices.ts"
import { getOrInsert, sumOf } from "../../../base/std/collections.ts"
import { errorMessage } from "../../../base/std/errors.ts"
import { SetOnce } from "../../../base/std/hooks.ts"
import { Shares } from "../../../base/std/Shares.ts"
import type { DeviceConnection } from "../../../broker/connection/ConnectionServices.ts"
import type { ClientTraffic } from "../../../broker/session/ClientConnection.ts"
import { shownId, tenantOfSession } from "../../../config/sessionIds.ts"
import type { TenantKey } from "../../../config/tenantNames.ts"
import { type Parts, selectInSlices } from "../../../manage/server/NodeParts.ts"
import { atMost } from "../../../manage/server/pageResponse.ts"
import { defect, upkeepFailed } from "../../../metrics/generalAlerts.ts"
import { ownerOf } from "../../../metrics/ledger/Owner.ts"
import { type Day, UsageCalendar } from "../../../metrics/ledger/UsageCalendar.ts"
import type { StoreFailure } from "../../../store/Engine.ts"
import { slotOfOwner } from "../DeviceRecord.ts"
import type { Devices } from "../Devices.ts"
import { keptDays } from "./retention.ts"
import { newKey, StoredTraffic } from "./StoredTraffic.ts"
import {
  clientOfKey,
  costOfRecord,
  devicePrefix,
  largerOf,
  monthOf,
  othersOf,
  type Period,
  plus,
  prefixOfKey,
  type TrafficRecord
} from "./TrafficRecord.ts"

/** Each write wears a memory card, and even the pings of an idle device are traffic. */
const roundMillis = 60 * 60_000
/** For more devices, a scan of the whole day and month costs less. */
const mostSeeks = 500
const devicesPerAppend = 5_000
const recordsPerMove = 5_000

type Needs = Parts<"counters" | "engine" | "journal" | "log" | "losses" | "scheduler" | "sessions">

interface Unsaved {
  traffic: ClientTraffic
  /** The key of a tenant, or else the hash of a user or an address. */
  readonly owner: string | number
}

/** A missing field selects all. */
export interface Selection {
  readonly period?: Period
  readonly tenant?: TenantKey | undefined
  readonly clientId?: string
}

export class DeviceTraffic {
  /** The day for which traffic counts now. Only a round changes it. */
  day: Day
  /** Only the node that lists a device knows its user. So that node tells the others when the user is removed. */
  readonly eraseOnOthers = new SetOnce<(clientIds: ReadonlyArray<string>) => Effect.Effect<void>>()
  private readonly node: Needs
  private readonly devices: Devices
  private readonly stored: StoredTraffic
  private readonly calendar: UsageCalendar
  private readonly turns = Semaphore.makeUnsafe(1)
  private readonly unsaved = new Map<Day, Map<string, Unsaved>>()
  /** The devices that have got a record today although the list does not keep them, by owner. */
  private unlisted = new Shares()
  private dueAt: number
  private isStopping = false

  constructor(node: Needs, devices: Devices) {
    this.node = node
    this.devices = devices
    this.stored = new StoredTraffic(node)
    this.calendar = new UsageCalendar(node.scheduler.clock)
    this.day = this.calendar.today()
    this.dueAt = node.scheduler.clock.now() + roundMillis
    devices.givenUp.listen((clientId) => this.unsaved.forEach((ofDay) => this.addToOthers(ofDay, clientId)))
    node.journal.beforeBatch((needsAll) => needsAll && this.isStopping && this.append())
  }

  /** Returns the function that starts a round if one is due. Call it about once a minute. */
  readonly start: Effect.Effect<() => void, never, Scope.Scope> = Effect.map(FiberSet.makeRuntime(), (fork) => () => {
    const { log, scheduler } = this.node
    const today = this.calendar.today()
    if (this.dueAt === Infinity || (scheduler.now < this.dueAt && today === this.day)) return
    this.dueAt = Infinity
    fork(
      this.round(today).pipe(
        Effect.catch(({ message: reason }) =>
          Effect.sync(() => log.warning("store: the traffic of devices is not written", { reason }, upkeepFailed))
        ),
        Effect.catchDefect((error) =>
          Effect.sync(() => log.error("traffic of devices not written", { defect: errorMessage(error) }, defect))
        ),
        Effect.ensuring(Effect.sync(() => {
          this.dueAt = scheduler.now + roundMillis
          this.dropOldestDays()
        }))
      )
    )
  })

  readonly onStop = (): void => {
    this.isStopping = true
  }

  /** Takes what the connection has counted since the last call. */
  book(connection: DeviceConnection): void {
    const traffic = connection.takeTraffic?.()
    if (traffic === undefined || this.devices.isForgotten(connection)) return
    const { subject, subject: { tenant } } = connection
    const ofDay = getOrInsert(this.unsaved, this.day, () => new Map())
    const clientId = this.devices.idOf(connection) ?? othersOf(tenant)
    add(ofDay, clientId, { traffic, owner: tenant ?? slotOfOwner(ownerOf(subject)) })
    // Ids that move on to other nodes leave the list, which then does not bound them.
    const isFull = ofDay.size > 2 * this.devices.limit + this.node.sessions.clientCount
    if (isFull && this.devices.standingOf(clientId) !== "kept") this.addToOthers(ofDay, clientId)
  }

  /** Books the connections of this device, or else all. */
  collect(clientId?: string): Effect.Effect<void> {
    return inSlices(this.node.scheduler, () => this.bookAll(clientId))
  }

  /** Returns all that this node has. It writes nothing, so an open dashboard wears no disk. */
  read({ clientId, period, tenant }: Selection): Effect.Effect<ReadonlyArray<TrafficRecord>, StoreFailure> {
    const prefix = clientId !== undefined ? devicePrefix(clientId) : tenant === undefined ? "" : `${tenant} `
    return this.inTurn(Effect.gen({ self: this }, function* () {
      const periods = period === undefined ? yield* this.stored.periods : [period]
      const records = yield* this.stored.read(periods.map((one) => `${one} ${prefix}`))
      yield* this.collect(clientId)
      const { unsaved } = this
      yield* inSlices(this.node.scheduler, function* () {
        for (const [day, ofDay] of unsaved) {
          const wanted = [day, monthOf(day)].filter((one) => period === undefined || one === period)
          for (const id of wanted.length === 0 ? [] : clientId === undefined ? [...ofDay.keys()] : [clientId]) {
            const [own, { traffic } = {}] = [devicePrefix(id), ofDay.get(id)]
            if (traffic !== undefined && own.startsWith(prefix)) {
              for (const one of wanted) records.push([newKey(`${one} ${own}`), traffic])
            }
            yield costOfRecord
          }
        }
      })
      return records
    }))
  }

  eraseDevices(clientIds: ReadonlyArray<string>): Effect.Effect<void, StoreFailure> {
    const wanted = new Set(clientIds)
    return this.erase(clientIds.map(devicePrefix), (clientId) => wanted.has(clientId))
  }

  /** `isRemoved` tells apart the tenants that have had one of these names. */
  eraseTenants(names: ReadonlyArray<string>, isRemoved: (key: string | undefined) => boolean) {
    return this.erase(names.map((name) => `${name}@`), (clientId) => isRemoved(tenantOfSession(clientId)))
  }

  private erase(
    prefixes: ReadonlyArray<string>,
    matches: (clientId: string) => boolean
  ): Effect.Effect<void, StoreFailure> {
    if (prefixes.length === 0) return Effect.void
    const { stored, unsaved } = this
    return this.inTurn(Effect.gen({ self: this }, function* () {
      yield* inSlices(this.node.scheduler, function* () {
        for (const ofDay of unsaved.values()) {
          for (const clientId of atMost(ofDay.size, ofDay.keys())) {
            if (matches(clientId)) ofDay.delete(clientId)
            yield 1
          }
        }
      })
      for (const period of yield* stored.periods) {
        const found = yield* stored.read(prefixes.map((prefix) => `${period} ${prefix}`))
        yield* stored.delete(yield* selectInSlices(this.node, found, ([key]) => matches(clientOfKey(key))))
      }
    }))
  }

  /** Gives all records away, and deletes each page when `give` has succeeded. */
  moveOut<E>(give: (records: ReadonlyArray<TrafficRecord>) => Effect.Effect<void, E>) {
    return this.inTurn(Effect.gen({ self: this }, function* () {
      const { stored } = this
      while (this.append()) yield* stored.committed
      yield* stored.committed
      for (const period of yield* stored.periods) {
        for (const left = yield* stored.read([`${period} `]); left.length > 0;) {
          const page = left.splice(-recordsPerMove)
          yield* Effect.andThen(give(page), stored.delete(page))
        }
      }
    }))
  }

  /** Ends when the records of another node are on disk. An interrupted move may have brought them before. */
  moveIn(records: ReadonlyArray<TrafficRecord>): Effect.Effect<void, { readonly message: string }> {
    if (!this.takesRecords) return Effect.fail({ message: "its store has no room for them" })
    return this.inTurn(Effect.gen({ self: this }, function* () {
      const own = new Map(yield* this.stored.read(records.map(([key]) => prefixOfKey(key))))
      yield* this.stored.inPortions(records, ([key, traffic]) => this.stored.put(key, largerOf(traffic, own.get(key))))
    }))
  }

  private inTurn<A, E>(task: Effect.Effect<A, E>): Effect.Effect<A, E | StoreFailure> {
    return this.turns.withPermit(Effect.andThen(this.stored.committed, task))
  }

  private *bookAll(clientId: string | undefined): Work<void> {
    const { devices, node: { sessions } } = this
    if (clientId !== undefined && !isOthers(clientId)) {
      const { connection } = devices.find(clientId) ?? {}
      return connection && this.book(connection)
    }
    for (const { client } of atMost(sessions.clientCount, sessions.ofClients())) {
      if (client?.accepting === true && client.hasEnded !== true) this.book(client)
      yield costOfRecord
    }
  }

  private readonly round = Effect.fnUntraced(function* (this: DeviceTraffic, today: Day) {
    yield* this.collect()
    if (today !== this.day) this.unlisted = new Shares()
    this.day = today
    for (const [day, ofDay] of this.unsaved) {
      if (this.takesRecords) yield* this.inTurn(this.save(day, ofDay))
      if (ofDay.size === 0) this.unsaved.delete(day)
    }
    yield* this.stored.prune(yield* this.inTurn(this.stored.periods), today)
  })

  private get takesRecords(): boolean {
    return this.node.engine !== undefined && this.node.journal.admission.takesBulkRecords
  }

  /** A newcomer waits in memory until it has returned, because its id may be random. */
  private readonly save = Effect.fnUntraced(function* (this: DeviceTraffic, day: Day, ofDay: Map<string, Unsaved>) {
    const { devices, node, stored } = this
    const due = yield* selectInSlices(node, [...ofDay.keys()], (id) => devices.standingOf(id) !== "newcomer")
    const found = yield* stored.read(
      due.length > mostSeeks ? [`${day} `, `${monthOf(day)} `] : due.flatMap((id) => prefixesOf(day, id))
    )
    const known = new Map<string, TrafficRecord>()
    yield* stored.inPortions(found, (record) => known.set(prefixOfKey(record[0]), record))
    yield* stored.inPortions(due, (clientId) => this.takesRecords && this.write(day, ofDay, clientId, known))
  })

  /** Writes new records, because the last commit of a stop cannot wait for a read. Returns true if more wait. */
  private append(): boolean {
    let limit = devicesPerAppend
    for (const [day, ofDay] of this.takesRecords ? this.unsaved : []) {
      for (const clientId of ofDay.keys()) {
        if (limit-- === 0) return true
        this.write(day, ofDay, clientId)
      }
    }
    return false
  }

  private write(day: Day, ofDay: Map<string, Unsaved>, clientId: string, known?: Map<string, TrafficRecord>): void {
    const entry = ofDay.get(clientId)
    if (entry === undefined) return
    const prefixes = prefixesOf(day, clientId)
    if (known?.has(prefixes[0]) !== true && !this.admits(clientId, entry)) return this.addToOthers(ofDay, clientId)
    ofDay.delete(clientId)
    for (const prefix of prefixes) {
      const [key = newKey(prefix), former] = known?.get(prefix) ?? []
      this.stored.put(key, plus(entry.traffic, former))
    }
  }

  /** The list bounds the devices that it keeps. Each day has room for as many others, of which an owner gets half. */
  private admits(clientId: string, { owner }: Unsaved): boolean {
    const { devices, unlisted } = this
    if (isOthers(clientId) || devices.standingOf(clientId) === "kept") return true
    if (unlisted.amount + unlisted.amountOf(String(owner)) >= devices.limit) return false
    unlisted.child(String(owner)).add(1)
    return true
  }

  private addToOthers(ofDay: Map<string, Unsaved>, clientId: string): void {
    const entry = ofDay.get(clientId)
    if (entry === undefined || isOthers(clientId)) return
    ofDay.delete(clientId)
    add(ofDay, othersOf(tenantOfSession(clientId)), entry)
    this.node.counters.device_traffic_merged_total++
  }

  /** For a node without a store, or whose store is full for days. */
  private dropOldestDays(): void {
    const { devices, node: { engine, log }, unsaved } = this
    for (const day of [...unsaved.keys()].slice(0, -2)) {
      if (unsaved.size <= keptDays && sumOf([...unsaved.values()], ({ size }) => size) <= 2 * devices.limit) return
      unsaved.delete(day)
      if (engine === undefined) continue
      log.warning("the traffic of a day is dropped, because the store does not take it", { day }, upkeepFailed)
    }
  }
}

const isOthers = (clientId: string): boolean => shownId(clientId) === ""

const prefixesOf = (day: Day, clientId: string): readonly [ofDay: string, ofMonth: string] => {
  const prefix = devicePrefix(clientId)
  return [`${day} ${prefix}`, `${monthOf(day)} ${prefix}`]
}

const add = (ofDay: Map<string, Unsaved>, clientId: string, more: Unsaved): void => {
  const entry = ofDay.get(clientId)
  if (entry === undefined) ofDay.set(clientId, more)
  else entry.traffic = plus(entry.traffic, more.traffic)
}
