// Decides whether a will, a delayed message or a connection comes from a stolen credential. A revoked certificate counts
// as stolen. Each other credential gets a replicated marker when the operator or its tenant declares its leak.
// A name stays in use after its secret was replaced. So a marker has an epoch, and each login records the epoch that its
// node knows. A login with a lower epoch may be the thief's, also a later one on a node that was cut off.
import { Schema } from "effect"
import { BoundedMap } from "../../base/std/BoundedMap.ts"
import { SetOnce, Signal } from "../../base/std/hooks.ts"
import { isTenantKey, type TenantKey, tenantNameOf } from "../../config/tenantNames.ts"
import { jsonCodec, type RecordKind } from "../../store/RecordKind.ts"
import { fixedCounts } from "../../store/RecordShare.ts"
import { NamedRecords, type RecordJournal } from "../../store/ReplicatedRecords.ts"
import { type ClientCertificates, issuerOf } from "../certificates/ClientCertificates.ts"
import { parseClaims } from "../rules/clientClaims.ts"
import type { Subject } from "../rules/Rule.ts"
import { trustsCertificates } from "../tenants/sourceGrants.ts"
import { isStoredLogin } from "../users/User.ts"

/** The name is the `markerName` of a credential: "user ann", "key shop", "account bob", "issuer URL" or "ca ID". */
const Leak = Schema.Struct({ name: Schema.String, epoch: Schema.Finite })
type Leak = typeof Leak.Type

const markerLimits = { operator: 100_000, tenant: 1_000, tenants: 100_000 }
const maxMarkers = markerLimits.operator + markerLimits.tenants

/** The marker that a tenant declares has its own name. So it replaces no other, and reaches only that tenant's logins. */
export const markerName = (credential: string, declaredBy: TenantKey | undefined): string =>
  declaredBy === undefined ? credential : `${declaredBy} ${credential}`

export const tenantOfMarker = (name: string): TenantKey | undefined => name.split(" ", 1).find(isTenantKey)

/** The reverse of `markerName`. `kind` is a word such as "user". */
export const credentialOfMarker = (marker: string) => {
  const declaredBy = tenantOfMarker(marker)
  const [kind = "", ...words] = marker.split(" ").slice(declaredBy === undefined ? 0 : 1)
  return { declaredBy, kind, name: words.join(" ") }
}

export const leakKind: RecordKind<Leak> = {
  name: "leak",
  title: "markers of leaked credentials",
  codec: jsonCodec(Leak),
  limit: () => maxMarkers,
  share: {
    by: "tenant",
    tenantOf: ({ name }) => tenantOfMarker(name),
    tenantNameIn: (name) => {
      const tenant = tenantOfMarker(name)
      return tenant && tenantNameOf(tenant)
    },
    countError: fixedCounts("leaked credentials", markerLimits)
  },
  // The users of another cluster are other users.
  join: { needsConsent: () => false, kept: () => [] },
  deletion: "permanent",
  damage: "report",
  backup: "whole"
}

export const credentialOfCa = (certificateId: string): string => `ca ${issuerOf({ id: certificateId })}`
export const credentialOfCertificate = (certificateId: string): string => `certificate ${certificateId}`

/** The parts of a subject that show its credentials. */
export interface Login
  extends
    Pick<Subject, "address" | "by" | "certificateId" | "clientId" | "leakEpoch" | "listener" | "tenant" | "userName"> {
  /** The claim iss of its token, or "none" for a token without one. */
  readonly issuer: string | undefined
}

export const loginIn = (subject: Subject): Login => {
  const { address, by, certificateId, claims, clientId, leakEpoch, listener, tenant, userName } = subject
  const iss = claims === undefined ? undefined : parseClaims(claims)["iss"] ?? "none"
  const issuer = typeof iss === "string" ? iss : undefined
  return { address, by, certificateId, clientId, issuer, leakEpoch, listener, tenant, userName }
}

export type Stopped = Record<"wills" | "delayed_messages", number>

interface LeaksParts {
  readonly certificates: Pick<ClientCertificates, "hasRevocationOf" | "hasRevocations">
  /** Returns `auth_users.key`. */
  readonly userKey: () => string
}

export class Leaks extends NamedRecords<Leak> {
  readonly onDeclared = new Signal()
  /** Says whether a CRL of this listener has the certificate. */
  readonly isInCrl = new SetOnce<(listener: string | undefined, certificateId: string) => boolean>()
  private readonly parts: LeaksParts
  /** By credential, until the request that has declared the leak collects the counts. */
  private readonly stopped = new BoundedMap<string, Stopped>(10_000, tenantOfMarker)

  constructor(journal: RecordJournal, parts: LeaksParts) {
    super(journal, leakKind, () => maxMarkers)
    this.parts = parts
  }

  /** False if only a CRL can make a credential count as stolen. */
  get hasAny(): boolean {
    return this.size > 0 || this.parts.certificates.hasRevocations
  }

  /** The epoch grows whatever the clock says. `systemTime` only orders the declarations on both sides of a split. */
  nextMarker(name: string, systemTime: number): Leak {
    let epoch = Math.max(1, Math.floor(systemTime))
    for (const one of this.all()) epoch = Math.max(epoch, one.epoch + 1)
    return { name, epoch }
  }

  /** Records in a new login that it comes after the leaks of its names. */
  withEpoch(subject: Subject): Subject {
    const markers = this.size === 0 ? [] : this.markersOf(loginIn(subject))
    return markers.length === 0 ? subject : { ...subject, leakEpoch: Math.max(...markers.map(({ epoch }) => epoch)) }
  }

  /** Returns the user, key, account or issuer whose leak was declared after this login. */
  leakedNameOf(login: Login): string | undefined {
    return this.size === 0 ? undefined : this.markersOf(login).find(({ epoch }) => epoch > (login.leakEpoch ?? 0))?.name
  }

  /** Returns undefined if no credential of this login is stolen. */
  stolenCredentialOf(login: Login): string | undefined {
    const { certificateId: id, listener } = login
    if (id === undefined) return this.leakedNameOf(login)
    return this.parts.certificates.hasRevocationOf(id) || this.isInCrl.value?.(listener, id) === true
      ? credentialOfCertificate(id)
      : this.find(credentialOfCa(id))?.name ?? this.leakedNameOf(login)
  }

  countStopped(credential: string, what: keyof Stopped): void {
    const counts = this.stopped.get(credential) ?? { wills: 0, delayed_messages: 0 }
    counts[what]++
    this.stopped.set(credential, counts)
  }

  takeStopped(credential: string): Stopped | undefined {
    const counts = this.stopped.get(credential)
    this.stopped.delete(credential)
    return counts
  }

  private markersOf(login: Login): ReadonlyArray<Leak> {
    const names = this.namesOf(login)
    const ofTenant = login.tenant === undefined ? [] : names.map((name) => markerName(name, login.tenant))
    return [...names, ...ofTenant].flatMap((name) => this.find(name) ?? [])
  }

  private namesOf(login: Login): ReadonlyArray<string> {
    const { address, clientId, issuer, listener, userName } = login
    if (listener !== undefined) {
      return [
        ...userName === undefined ? [] : [`user ${userName}`],
        ...this.isByClientId(login) ? [`user ${clientId}`] : [],
        ...issuer === undefined ? [] : [`issuer ${issuer}`]
      ]
    }
    // A request that another node has passed on has the name of its principal. A bridge has no credential here.
    if (address === undefined) return [clientId]
    // A key is "http:NAME", and an account is "http:account NAME".
    return [clientId.replace(/^http:/, clientId.includes(" ") ? "" : "key ")]
  }

  /** A client chooses its id, so the id names a credential only if its login has checked it. */
  private isByClientId({ by = "anonymous", issuer, tenant, userName }: Login): boolean {
    if (isStoredLogin(by)) return userName === undefined || this.parts.userKey() === "client_id"
    const hasOtherCredential = issuer !== undefined || trustsCertificates(by)
    // A file or back end that has accepted no user name knows the client by its id.
    return userName === undefined && tenant === undefined && !hasOtherCredential
  }

  protected override write(name: string, marker: Leak): number {
    const batch = super.write(name, marker)
    this.onDeclared.emit()
    return batch
  }
}
