// Holds the replicas of other members' stores, and hands one to its adoption.
// Invariants: a batch is acknowledged when it is on disk. A sealed replica takes no batch. A replica is deleted only if
// its owner runs with a store that has all its commits, or after its adoption. Otherwise it is set aside.
import { Effect, type Scope, Semaphore } from "effect"
import type { EventLog } from "../../metrics/EventLog.ts"
import { raisedBeside } from "../../metrics/generalAlerts.ts"
import { storeTrouble } from "../../store/alerts.ts"
import { type Engine, type StoreFailure, storeFailure } from "../../store/Engine.ts"
import { continues } from "../../store/replication/records.ts"
import { storeVersion } from "../../store/storeVersion.ts"
import { caught } from "../../store/StoreWriter.ts"
import { type Bus, FrameKind } from "../Bus.ts"
import { BodyReader } from "../frameBody.ts"
import { Accept, End, type Held, type Offer, PieceHead, type Release } from "./frames.ts"
import { HeldReplica, type ReplicaContext } from "./HeldReplica.ts"
import { Inflow } from "./Inflow.ts"

export interface HolderOptions extends ReplicaContext {
  readonly bus: Bus
  readonly log: EventLog
  readonly fork: (work: Effect.Effect<void>) => void
  /** The number of own stores on this disk. */
  readonly stores: number
  readonly isRunning: (member: string) => boolean
  /** `list` has changed. */
  readonly onChange: () => void
}

/** Replicas leave this much of the disk to each own store. That is more than its reserve and its headroom together. */
const marginBytes = 256 * 1024 * 1024
/** The free space is read again before stores that grow this fast would reach the margin. */
const fillBytesPerMilli = 1024 * 1024
const maxWatchMillis = 2_000
const fullReason = "its disk has no room"

/** All that concerns one owner. */
class Place {
  replica: HeldReplica | undefined
  snapshot: HeldReplica | undefined
  inflow: Inflow | undefined
  /** The streams after whose end the position of the replica has not been read yet, the present one included. */
  streams = 0
  /** True while a recovery broker has the store. */
  isTaken = false
  /** True if a count has begun since the last stream. */
  isCounted = false
  readonly lock = Semaphore.makeUnsafe(1)
}

type Done = Effect.Effect<void, StoreFailure>

export class Holder {
  isFull = false
  private readonly options: HolderOptions
  private readonly places = new Map<string, Place>()
  /** The owners whose last frame did not fit into the link. */
  private readonly unsent = new Map<string, readonly [FrameKind, Uint8Array]>()
  private watchAt = 0

  constructor(options: HolderOptions) {
    this.options = options
  }

  /** Reads the replicas on the disk, and closes them with the scope. Call it before the first link is up. */
  readonly start = Effect.gen({ self: this }, function* () {
    const all = () =>
      [...this.places.values()].flatMap(({ replica, snapshot }) => [replica ?? [], snapshot ?? []].flat())
    yield* Effect.addFinalizer(() => Effect.forEach(all(), ({ close }) => close, { discard: true }))
    for (const { folder, ...mark } of yield* this.options.files.list) {
      const [found, place] = [new HeldReplica(folder, mark, this.options), this.placeOf(mark.owner)]
      const other = place.replica
      place.replica = found
      yield* this.logged(mark.owner, found.refresh)
      if (other === undefined) continue
      // A crash came between the end of a snapshot and the deletion of the former replica.
      const isNewer = found.contents.position.commit > other.contents.position.commit
      place.replica = isNewer ? found : other
      const former = isNewer ? other : found
      const isContained = former.contents.position.commit > 0 && found.contents.since === other.contents.since
      yield* this.logged(mark.owner, isContained ? former.remove : this.moveAside(former))
    }
  })

  list(): ReadonlyArray<Held> {
    return [...this.places.values()].flatMap(({ replica, streams }) =>
      replica === undefined ? [] : { ...replica.held, isExact: streams === 0 }
    )
  }

  /** The folders of the replicas that were set aside. */
  get listAside(): Effect.Effect<ReadonlyArray<string>, StoreFailure> {
    return this.options.files.listAside
  }

  /** Seals the replica for good, and opens it for a recovery broker. */
  take(owner: string): Effect.Effect<Engine, StoreFailure, Scope.Scope> {
    const seal = this.withReplica(owner, (replica, place) =>
      Effect.gen({ self: this }, function* () {
        this.end(owner, "its store is being adopted")
        yield* this.logged(owner, replica.refresh)
        yield* replica.setMark({ isSealed: true })
        yield* replica.close
        place.isTaken = true
        return { folder: replica.folder, place }
      }))
    return Effect.flatMap(
      Effect.acquireRelease(seal, ({ place }) => Effect.sync(() => place.isTaken = false)),
      ({ folder }) => this.options.files.open(folder)
    )
  }

  /** For a dry run. The owner's commits wait meanwhile. */
  read<A>(owner: string, use: (engine: Engine) => Effect.Effect<A, StoreFailure>): Effect.Effect<A, StoreFailure> {
    return this.withReplica(owner, (replica) => Effect.flatMap(replica.open, use))
  }

  /** These two fail until the scope of `take` has ended. */
  remove(owner: string): Done {
    return this.withReplica(owner, (_, place) => this.discard(owner, place, true))
  }

  setAside(owner: string): Done {
    return this.withReplica(owner, (_, place) => this.discard(owner, place, false))
  }

  // --- in the cluster's turn -----------------------------------------------------------------------------------------

  /** `refusal` is the reason if this member takes no replicas. */
  offered(owner: string, offer: Offer, refusal: string | undefined): void {
    const place = this.placeOf(owner)
    this.ended(owner)
    place.isCounted = false
    place.streams++
    this.options.onChange()
    const inflow = place.inflow = new Inflow(offer.stream, (ack) => this.send(owner, FrameKind.ReplicaAck, ack))
    this.inStream(owner, inflow, () =>
      Effect.gen({ self: this }, function* () {
        const reason = refusal ?? (yield* this.prepare(owner, place, offer))
        if (place.inflow !== inflow) return
        if (reason !== undefined) return this.end(owner, reason)
        const commit = place.snapshot === undefined ? place.replica?.contents.position.commit ?? 0 : 0
        this.send(owner, FrameKind.ReplicaAccept, Accept.write({ ...offer, needsSnapshot: commit === 0, commit }))
      }))
  }

  received(owner: string, body: Buffer): void {
    const from = new BodyReader(body)
    const { commit, isLast, stream } = PieceHead.readFrom(from)
    const place = this.places.get(owner)
    if (place?.inflow?.stream !== stream) return
    const { inflow } = place
    if (inflow.add(from.take(from.left), commit, isLast)) this.inStream(owner, inflow, () => this.commit(place, inflow))
  }

  /** The owner or the link has ended the stream. */
  ended(owner: string, stream?: number): void {
    const place = this.places.get(owner)
    if (place?.inflow === undefined || (stream ?? place.inflow.stream) !== place.inflow.stream) return
    place.inflow = undefined
    this.unsent.delete(owner)
    this.later(owner, () =>
      Effect.gen(function* () {
        const { snapshot } = place
        place.snapshot = undefined
        yield* snapshot?.remove ?? Effect.void
        if (place.replica?.mark.isSealed === false) yield* place.replica.refresh
      }).pipe(Effect.ensuring(Effect.sync(() => place.streams--))))
  }

  /** `sender` may have another name than the replica, as after a change of its number of workers. */
  released(sender: string, { history, owner, since }: Release): void {
    const place = this.places.get(owner)
    if (place === undefined) return
    this.later(owner, () => {
      const { inflow, replica } = place
      if (replica === undefined || replica.mark.isSealed || inflow !== undefined) return Effect.void
      const { contents } = replica
      const isContained = history.starts.length > 0 ? continues(history, contents.position) : since === contents.since
      return isContained || sender === owner ? this.discard(owner, place, isContained) : Effect.void
    })
  }

  get refusal(): string | undefined {
    return this.isFull ? fullReason : undefined
  }

  tick(now: number): void {
    for (const [owner, [kind, body]] of this.unsent) this.send(owner, kind, body)
    if (now >= this.watchAt) this.watchDisk(now)
    for (const [owner, place] of this.places) {
      if (place.isCounted || place.replica === undefined || this.options.isRunning(owner)) continue
      place.isCounted = true
      const isWanted = () => place.inflow === undefined
      this.later(owner, () => place.replica?.mark.isSealed === false ? place.replica.count(isWanted) : Effect.void)
    }
  }

  /** Replicas stop growing well before an own store would have to drop or refuse a message. */
  private watchDisk(now: number): void {
    const { files, onChange, stores } = this.options
    const [free, margin] = [files.freeBytes(), stores * marginBytes]
    this.watchAt = now + Math.min(maxWatchMillis, Math.abs(free - margin) / fillBytesPerMilli)
    const isFull = free < (this.isFull ? 2 : 1) * margin
    if (isFull === this.isFull) return
    this.isFull = isFull
    if (isFull) { for (const owner of this.places.keys()) this.end(owner, fullReason) }
    onChange()
  }

  private placeOf(owner: string): Place {
    let place = this.places.get(owner)
    if (place === undefined) this.places.set(owner, place = new Place())
    return place
  }

  /** Each frame to an owner makes the former ones needless. */
  private send(owner: string, kind: FrameKind, body: Uint8Array): void {
    const { bus } = this.options
    if (bus.send(owner, kind, body) || !bus.peers.has(owner)) this.unsent.delete(owner)
    else this.unsent.set(owner, [kind, body])
  }

  private end(owner: string, reason: string): void {
    const stream = this.places.get(owner)?.inflow?.stream
    if (stream === undefined) return
    this.ended(owner)
    this.send(owner, FrameKind.ReplicaEnd, End.write({ stream, isOfOwner: false, reason }))
  }

  /** Opens the replica if the backlog continues it, and a new snapshot otherwise. Returns the reason if it cannot. */
  private readonly prepare = Effect.fnUntraced(
    { self: this },
    function* (this: Holder, owner: string, place: Place, offer: Offer) {
      const { files, stores } = this.options
      if (offer.storeVersion !== storeVersion) return `its stores have format ${storeVersion}`
      if (place.replica?.mark.isSealed === true) return "it adopts the former store of this member"
      if (place.replica !== undefined) {
        yield* this.logged(owner, place.replica.refresh)
        const { contents: { position }, mark } = place.replica
        if (!continues(offer.history, position)) yield* this.discard(owner, place, false)
        else if (!mark.isDamaged && position.commit >= offer.backlogAfter) return void (yield* place.replica.open)
      }
      const missing = 2 * stores * marginBytes + 1.25 * offer.bytes - files.freeBytes()
      if (missing > (place.replica?.contents.bytes ?? 0)) return fullReason
      // An outdated replica must not keep the owner from ever having a current one.
      if (missing > 0) yield* this.discard(owner, place, true)
      const mark = { owner, isSealed: false, isDamaged: false }
      place.snapshot = new HeldReplica(yield* files.create(owner), mark, this.options)
      return void (yield* place.snapshot.open)
    }
  )

  private commit(place: Place, inflow: Inflow): Done {
    const [batches, { replica, snapshot }] = [inflow.take(), place]
    const target = snapshot ?? replica
    if (target === undefined || target.hasLostRows) {
      return Effect.fail(storeFailure("damaged", "the replica is damaged"))
    }
    const committed = target.commit(batches.map(({ bytes }) => bytes))
    if (snapshot === undefined || batches.every(({ commit }) => commit === 0)) {
      return Effect.map(committed, () => inflow.confirm(batches))
    }
    return Effect.gen({ self: this }, function* () {
      yield* committed
      yield* snapshot.refresh
      yield* snapshot.setMark({})
      place.replica = snapshot
      place.snapshot = undefined
      inflow.confirm(batches)
      this.options.log.info("cluster: holding a new replica", { node: snapshot.mark.owner, folder: snapshot.folder })
      this.options.onChange()
      if (replica !== undefined) this.later(replica.mark.owner, () => replica.remove)
    })
  }

  private discard(owner: string, place: Place, mayDelete: boolean): Done {
    const { replica } = place
    if (replica === undefined) return Effect.void
    return Effect.map(mayDelete ? replica.remove : this.moveAside(replica), () => {
      place.replica = undefined
      if (mayDelete) this.options.log.info("cluster: replica deleted", { node: owner })
      this.options.onChange()
    })
  }

  private moveAside({ close, folder, mark }: HeldReplica): Done {
    const { files, log } = this.options
    return Effect.map(
      Effect.andThen(close, files.setAside(folder)),
      () =>
        log.warning(
          "cluster: a replica has commits that its owner lacks, and is set aside",
          { node: mark.owner },
          raisedBeside
        )
    )
  }

  private withReplica<A>(owner: string, use: (replica: HeldReplica, place: Place) => Effect.Effect<A, StoreFailure>) {
    const place = this.placeOf(owner)
    return Effect.ensuring(
      place.lock.withPermit(
        Effect.suspend(() =>
          place.replica === undefined
            ? Effect.fail(storeFailure("other", `this member holds no replica of ${owner}`))
            : place.isTaken
            ? Effect.fail(storeFailure("locked", `the replica of ${owner} is being adopted`))
            : use(place.replica, place)
        )
      ),
      Effect.sync(this.options.onChange)
    )
  }

  /** A failure ends the stream. The next one opens the store anew. */
  private inStream(owner: string, inflow: Inflow, work: () => Done): void {
    const place = this.placeOf(owner)
    const failed = ({ message }: StoreFailure) =>
      Effect.suspend(() => {
        if (place.inflow === inflow) this.end(owner, message)
        return place.replica?.close ?? Effect.void
      })
    this.options.fork(
      place.lock.withPermit(
        Effect.catch(caught("writer", () => place.inflow === inflow ? work() : Effect.void), failed)
      )
    )
  }

  private later(owner: string, work: () => Done): void {
    const { fork, onChange } = this.options
    fork(Effect.map(this.placeOf(owner).lock.withPermit(this.logged(owner, caught("writer", work))), onChange))
  }

  private logged(node: string, work: Done): Effect.Effect<void> {
    return Effect.catch(
      work,
      ({ message: reason }) =>
        Effect.sync(() => this.options.log.warning("cluster: a replica cannot be used", { node, reason }, storeTrouble))
    )
  }
}
