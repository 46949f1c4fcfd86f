// Keeps the certificate of `[acme]` fresh: responds to HTTP-01, decides when an order is due and which node makes it,
// and stores the open order as a record and the result as an upload. It is loaded only if the settings have a domain.
// There is no consensus. Among the linked nodes that want the same certificate and are able to order it, the one with
// the first name orders. After a failure the next one tries, because the cause may be local. Both sides of a split may
// order, which costs one more certificate.
import { Effect, Exit, Latch, Redacted, Result, Scope } from "effect"
import { readUpload, type Upload } from "../../../access/uploads/Upload.ts"
import { maxUploads } from "../../../access/uploads/Uploads.ts"
import { replaceDataFile } from "../../../base/platform/dataFiles.ts"
import { errorMessage, tryOr } from "../../../base/std/errors.ts"
import { InputError } from "../../../base/std/InputError.ts"
import { renewalFailing } from "../../../broker/listener/alerts.ts"
import {
  accountStem,
  acmeAccount,
  acmeCertificate,
  acmePrefix,
  fitsSettings,
  inServiceFile,
  isOfKind,
  type Issued,
  issuedAs,
  issuedOf,
  nameInService,
  profileStem,
  readRenewed,
  renewalTime,
  servedCertificate,
  shortDigest
} from "../../../broker/listener/renewedCertificates.ts"
import { requestKind } from "../../../cluster/requests/RequestKind.ts"
import { uploadsFolder } from "../../../config/guard/filesFolder.ts"
import { type AcmeSettings, directoryUrl, domainsOf } from "../../../config/sections/acme.ts"
import { awaitReplicas } from "../../../manage/cluster/awaitReplicas.ts"
import { isOutOfCluster } from "../../../manage/cluster/ClusteredNode.ts"
import { awaitDisk, notWritableBecause } from "../../../manage/server/Handlers.ts"
import { nodeName } from "../../../manage/server/NodeParts.ts"
import { upkeepFailed } from "../../../metrics/generalAlerts.ts"
import { type AcmeOrder, acmeOrderKind } from "../AcmeOrder.ts"
import {
  type Attempts,
  begun,
  expectsChallenge,
  hastened,
  nextAttemptAt,
  noAttempts,
  readAttempts,
  validating,
  writeAttempts
} from "./Attempts.ts"
import { OrderFailed, serveChallenges, thumbprintOf } from "./challenges.ts"
import { RenewalSchedule } from "./RenewalSchedule.ts"
import type { AcmeStatus, RenewingNode } from "./RenewalStatus.ts"

interface PeerState {
  /** A digest of the certificate that the node wants. */
  readonly wants: string
  /** The name of the upload that it has for it. */
  readonly has: string | undefined
  /** True if the node is able to order, and an order is due by its clock. */
  readonly isReady: boolean
  readonly isOrdering: boolean
  readonly attempts: Attempts
}

/** A node without ACME responds that it does not know this request. */
const peerState = requestKind<undefined, PeerState>("acme state", { maxBytes: 16_384 })

/** The longest time between two looks at the clock, and that while something is due or wrong, in ms. */
const idleMillis = 60_000
const busyMillis = 5_000
/** After a start or a change of the settings, the other nodes get this time to follow, or to link at all. */
const settleMillis = 2_000
const aloneMillis = 15_000
/** A node whose clock differs more takes no part in the choice. */
const maxSkewMillis = 60_000
/** An order that the CA has not finished in this time is given up. */
const orderMillis = 24 * 3_600_000

const wantedBy = (acme: AcmeSettings): string =>
  shortDigest(JSON.stringify([directoryUrl(acme), acme.keyType, domainsOf(acme).toSorted()]) + acme.profile)

const digestOf = (acme: AcmeSettings): string =>
  shortDigest(JSON.stringify([wantedBy(acme), { ...acme, ca: "", dialLimits: 0, eabKey: Redacted.value(acme.eabKey) }]))

const loadOrder = Effect.promise(() => import("./orderCertificate.ts"))

export class Acme {
  private readonly node: RenewingNode
  private attempts: Attempts
  private changedAt = performance.now()
  private isOrdering = false
  /** Ends an order for settings that are not in force any more. */
  private readonly outdated = Latch.makeUnsafe()
  private certificate: Issued | undefined
  /** Why this node cannot order. */
  private obstacle: OrderFailed | undefined
  private port: { readonly binding: string; readonly scope: Scope.Closeable } | undefined
  private account: { readonly name: string; readonly thumbprint: string | undefined } | undefined
  private readonly schedule: RenewalSchedule
  private inService: string | undefined

  constructor(node: RenewingNode) {
    this.node = node
    this.schedule = new RenewalSchedule(node.log, () => node.scheduler.clock.now())
    this.inService = nameInService(node.currentSettings.node)
    this.attempts = readAttempts(node.currentSettings.node.dataDir)
    node.clusteredNode?.requests.serve(peerState, () => ({
      wants: wantedBy(this.settings),
      has: this.fitting()?.name,
      isReady: this.obstacle === undefined && this.untilRenewal(this.fitting()) < maxSkewMillis,
      isOrdering: this.isOrdering,
      attempts: this.attempts
    }))
  }

  private get settings(): AcmeSettings {
    return this.node.currentSettings.acme
  }

  get status(): AcmeStatus | undefined {
    if (this.settings.domains.length === 0) return undefined
    const { attempts, certificate, obstacle } = this
    const failure = obstacle === undefined
      ? attempts.failure && { ...attempts.failure, since: attempts.since, retryAt: nextAttemptAt(attempts, Date.now()) }
      : { code: obstacle.code, reason: obstacle.message }
    return {
      renewsAt: certificate && this.schedule.renewsAt(certificate),
      failure,
      expectsChallenge: obstacle === undefined && expectsChallenge(attempts, Date.now(), this.isOrdering)
    }
  }

  onChange(isReload: boolean): void {
    if (isReload) {
      this.attempts = hastened(this.attempts)
      this.schedule.askSoon()
    }
    if (this.attempts.settings !== digestOf(this.settings)) this.outdated.openUnsafe()
  }

  get closePort(): Effect.Effect<void> {
    return Effect.suspend(() => {
      const { port } = this
      this.port = undefined
      return port === undefined ? Effect.void : Scope.close(port.scope, Exit.void)
    })
  }

  /** Does what is due. Returns the time until the next call, in ms. */
  readonly step = Effect.fnUntraced({ self: this }, function* (this: Acme) {
    const acme = this.settings
    if (this.attempts.settings !== digestOf(acme)) {
      // With the time, the change ends the back-off of the other nodes too. A new node must not do that.
      this.attempts = { ...noAttempts(digestOf(acme)), at: this.attempts.settings === "" ? 0 : Date.now() }
      this.changedAt = performance.now()
    }
    this.outdated.closeUnsafe()
    const ofPort = yield* this.openPort(acme)
    if (acme.domains.length === 0) return idleMillis
    this.certificate = this.fitting()
    if (this.certificate === undefined || this.certificate.name !== this.inService) this.noteInService()
    yield* Effect.raceFirst(this.schedule.update(this.node.currentSettings, this.certificate), this.outdated.await)
    if (acme !== this.settings || this.fitting()?.name !== this.certificate?.name) return 0
    const untilDue = this.untilRenewal(this.certificate)
    this.noteObstacle(ofPort ?? (untilDue > 0 ? undefined : this.findObstacle()))
    if (untilDue > 0 && this.attempts.count > 0) this.keep({ ...noAttempts(this.attempts.settings), at: Date.now() })
    if (this.obstacle !== undefined) return busyMillis
    if (untilDue > 0) return Math.min(untilDue, idleMillis)
    if (!this.hasSettled) return 500
    if (this.takeFromFolder(acme)) return 0
    if (!(yield* this.isOwnTurn(acme))) return busyMillis
    const untilAttempt = nextAttemptAt(this.attempts, Date.now()) - Date.now()
    if (untilAttempt > 0) return Math.min(untilAttempt, busyMillis)
    this.isOrdering = true
    yield* this.attempt(acme).pipe(
      Effect.catchDefect((defect) => Effect.fail(new OrderFailed("internal", errorMessage(defect)))),
      Effect.catch((failure) => Effect.sync(() => this.noteFailure(acme, failure))),
      Effect.raceFirst(this.outdated.await),
      Effect.ensuring(Effect.sync(() => this.isOrdering = false))
    )
    return 0
  })

  private untilRenewal(certificate: Issued | undefined): number {
    return certificate === undefined ? 0 : this.schedule.renewsAt(certificate) - Date.now()
  }

  private noteInService(): void {
    const { builtIn: { uploads }, currentSettings, log } = this.node
    const name = servedCertificate(uploads.all(), currentSettings, Date.now())?.name
    if (name === undefined || name === this.inService) return
    this.inService = name
    try {
      replaceDataFile(inServiceFile(currentSettings.node), name)
    } catch (error) {
      log.warning("name of the certificate in service not written", { reason: errorMessage(error) }, upkeepFailed)
    }
  }

  private fitting(): Issued | undefined {
    const best = acmeCertificate(this.node.builtIn.uploads.all(), this.settings)
    return best !== undefined && fitsSettings(best, this.settings) ? best : undefined
  }

  /** The folder has more than the store after a crash, or if the store is in memory. Returns true if it had. */
  private takeFromFolder(acme: AcmeSettings): boolean {
    const { builtIn: { uploads }, currentSettings } = this.node
    const files = readRenewed(uploadsFolder(currentSettings.node))
    const account = acmeAccount(uploads.all(), acme) ?? acmeAccount(files, acme)
    return [account, acmeCertificate(files, acme)].some((one) =>
      one !== undefined && uploads.find(one.name) === undefined &&
      !(uploads.put({ name: one.name, text: one.text }) instanceof InputError)
    )
  }

  private thumbprint(): string | undefined {
    const upload = acmeAccount(this.node.builtIn.uploads.all(), this.settings)
    if (upload?.name !== this.account?.name) {
      this.account = upload && { name: upload.name, thumbprint: tryOr(() => thumbprintOf(upload.text), undefined) }
    }
    return this.account?.thumbprint
  }

  /** Opens, moves or closes the port of HTTP-01. Returns the failure. */
  private readonly openPort = Effect.fnUntraced({ self: this }, function* (this: Acme, acme: AcmeSettings) {
    const isWanted = acme.domains.length > 0 && acme.challenge === "http-01"
    const binding = isWanted ? `${acme.httpAddress} ${acme.httpPort}` : undefined
    if (binding === this.port?.binding) return undefined
    yield* this.closePort
    if (binding === undefined) return undefined
    return yield* Effect.match(serveChallenges(acme, this.node, () => this.thumbprint()), {
      onSuccess: (scope) => void (this.port = { binding, scope }),
      onFailure: ({ detail }) => new OrderFailed("http_port", `acme.http_port cannot be opened: ${detail}`)
    })
  }, Effect.uninterruptible)

  /** The broker orders nothing that it cannot date or store. */
  private findObstacle(): OrderFailed | undefined {
    const { budget, builtIn: { uploads }, clusteredNode, journal, scheduler } = this.node
    if (!scheduler.clock.isSystemSet) return new OrderFailed("clock", "the system clock is not set")
    const ofStore = journal.failing?.message ?? budget.refusal ??
      (uploads.size + 2 > maxUploads ? "there are too many uploads. Delete those that no setting uses" : undefined)
    if (ofStore !== undefined) return new OrderFailed("store", `a certificate cannot be stored: ${ofStore}`)
    const ofCluster = isOutOfCluster(clusteredNode) ? "this node leaves its cluster" : notWritableBecause(this.node)
    return ofCluster === undefined ? undefined : new OrderFailed("cluster", ofCluster)
  }

  private noteObstacle(obstacle: OrderFailed | undefined): void {
    if (obstacle !== undefined && obstacle.message !== this.obstacle?.message) {
      this.node.log.error("this node cannot order certificates", { reason: obstacle.message }, renewalFailing)
    }
    this.obstacle = obstacle
  }

  private get hasSettled(): boolean {
    const peers = this.node.clusteredNode?.links.peers
    return peers === undefined || performance.now() - this.changedAt > (peers.size > 0 ? settleMillis : aloneMillis)
  }

  /** Also takes the latest attempts of the other nodes, so the back-off holds when this node takes over. */
  private readonly isOwnTurn = Effect.fnUntraced({ self: this }, function* (this: Acme, acme: AcmeSettings) {
    const { builtIn: { uploads }, clusteredNode } = this.node
    if (clusteredNode === undefined) return true
    const ask = async (peer: string) => ({ peer, result: await clusteredNode.requests.ask(peerState, peer, undefined) })
    const results = yield* Effect.promise(() => Promise.all([...clusteredNode.links.peers.keys()].map(ask)))
    const candidates = [nodeName(this.node)]
    let waits = this.fitting()?.name !== this.certificate?.name || acme !== this.settings
    for (const { peer, result } of results) {
      if (!("response" in result) || result.response.wants !== wantedBy(acme)) continue
      const { attempts, has, isOrdering, isReady } = result.response
      // The peer's certificate is on its way to this node.
      if (isOrdering || (has !== undefined && uploads.find(has) === undefined)) waits = true
      if (attempts.at > Date.now() + maxSkewMillis) continue
      // All nodes must count alike, or each waits for another. So own attempts that are dated ahead give way.
      const isLater = attempts.at > this.attempts.at || this.attempts.at > Date.now() + maxSkewMillis
      if (isLater) this.keep({ ...attempts, settings: this.attempts.settings })
      if (isReady) candidates.push(peer)
    }
    return !waits && candidates.toSorted()[this.attempts.count % candidates.length] === nodeName(this.node)
  })

  private readonly attempt = Effect.fnUntraced({ self: this }, function* (this: Acme, acme: AcmeSettings) {
    const { builtIn: { records, uploads }, currentSettings: settings, log } = this.node
    const domains = domainsOf(acme).join(", ")
    yield* this.record(() => begun(this.attempts, Date.now()))
    const { newAccountKey, orderCertificate } = yield* loadOrder
    log.info("ordering a certificate", { domains, directory: directoryUrl(acme), challenge: acme.challenge })
    const account = acmeAccount(uploads.all(), acme) ?? (yield* asUpload(accountStem(acme), yield* newAccountKey))
    // Any node may get the request of the CA, so all need the key first.
    yield* this.store(account)
    const orders = records.of(acmeOrderKind)
    const [name, follows] = [wantedBy(acme), this.certificate?.name ?? ""]
    for (const one of Array.from(orders.all())) {
      if (Math.abs(Date.now() - one.ordered_at) > orderMillis) orders.remove(one.name)
    }
    const kept = orders.find(name)
    const pem = yield* orderCertificate({
      settings,
      accountKey: account.text,
      log,
      former: acmeCertificate(uploads.all(), acme)?.text,
      kept: kept?.follows === follows ? kept : undefined,
      keep: (order) => this.keepOrder({ ...order, name, follows, ordered_at: Date.now() }),
      beforeValidation: this.record(() => validating(this.attempts))
    })
    const issued = issuedOf(yield* asUpload(profileStem(acme), pem))
    if (issued === undefined || !fitsSettings(issued, acme)) {
      orders.remove(name)
      return yield* Effect.fail(new OrderFailed("invalid_response", "the CA's certificate lacks one of the domains"))
    }
    yield* this.store({ name: issued.name, text: issued.text })
    const isContinued = orders.find(name)?.url === kept?.url
    orders.remove(name)
    this.removeSuperseded(issued, acme)
    log.always("info", "certificate obtained", { domains, expires: new Date(issued.at).toISOString() })
    // The certificate of an earlier attempt may have aged since.
    if (isContinued || renewalTime(issued) > Date.now()) return
    const reason = "the new certificate is due for renewal already. Check the system clock"
    return yield* Effect.fail(new OrderFailed("clock", reason, (issued.at - issued.from) / 3))
  })

  /** At the limit, the order of the oldest settings gives way. */
  private keepOrder(order: AcmeOrder): Effect.Effect<void, OrderFailed> {
    const orders = this.node.builtIn.records.of(acmeOrderKind)
    return Effect.suspend(() => {
      const [oldest] = [...orders.all()].toSorted((one, other) => one.ordered_at - other.ordered_at)
      if (oldest !== undefined && !orders.hasRoomFor(order.name)) orders.remove(oldest.name)
      return this.settle(orders.put(order).batch)
    })
  }

  private store(upload: Upload): Effect.Effect<void, OrderFailed> {
    const { uploads } = this.node.builtIn
    return Effect.suspend(() => {
      const stored = uploads.find(upload.name) === undefined ? uploads.put(upload) : undefined
      return stored instanceof InputError
        ? Effect.fail(new OrderFailed("store", stored.reason))
        : this.settle(stored?.batch)
    })
  }

  /** Waits until a change is on disk and on the other nodes. */
  private settle(batch: number | undefined): Effect.Effect<void, OrderFailed> {
    return awaitDisk(this.node, batch).pipe(
      Effect.mapError(({ message }) => new OrderFailed("store", message)),
      Effect.andThen(Effect.promise(() => awaitReplicas(this.node.clusteredNode)))
    )
  }

  /** Other nodes may have other domains, so their certificates stay until they expire. The CA's clock decides that. */
  private removeSuperseded(latest: Issued, acme: AcmeSettings): void {
    const { uploads } = this.node.builtIn
    for (const one of issuedAs(acmePrefix, uploads.all())) {
      const { at, domains, name } = one
      const isReplaced = isOfKind(one, acme) && domains.every((domain) => latest.domains.includes(domain))
      if (name !== latest.name && (isReplaced || at < latest.from)) uploads.remove(name)
    }
  }

  private noteFailure(acme: AcmeSettings, { code, message: reason, waitMillis }: OrderFailed): void {
    this.keep({ ...this.attempts, at: Date.now(), leastMillis: waitMillis, failure: { code, reason } })
    this.node.log.error("certificate not obtained", {
      domains: domainsOf(acme).join(", "),
      reason,
      next_attempt: new Date(nextAttemptAt(this.attempts, Date.now())).toISOString()
    }, renewalFailing)
  }

  /** An attempt that cannot be written down is not made. */
  private record(next: () => Attempts): Effect.Effect<void, OrderFailed> {
    return Effect.suspend(() => {
      const error = this.keep(next())
      return error === undefined ? Effect.void : Effect.fail(new OrderFailed("store", error))
    })
  }

  /** Returns the reason if the attempts are only in memory. */
  private keep(attempts: Attempts): string | undefined {
    this.attempts = attempts
    try {
      writeAttempts(this.node.currentSettings.node.dataDir, attempts)
      return undefined
    } catch (error) {
      return `the data directory cannot be written: ${errorMessage(error)}`
    }
  }
}

const asUpload = (stem: string, pem: string): Effect.Effect<Upload, OrderFailed> =>
  Effect.fromResult(
    Result.mapError(readUpload(stem, Buffer.from(pem)), (reason) => new OrderFailed("invalid_response", reason))
  )
