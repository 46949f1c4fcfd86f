// The client certificates that the broker has issued, and their revocations. The records have no keys and no secrets.
// They are a grow-only set: a revocation is a record of its own, and no record is ever replaced by another state or
// deleted. So no merge, limit or clock can undo a revocation.
import { Schema } from "effect"
import { certificateId } from "../../base/platform/revocation.ts"
import { Signal } from "../../base/std/hooks.ts"
import { jsonCodec, type RecordKind } from "../../store/RecordKind.ts"
import { type RecordJournal, ReplicatedRecords } from "../../store/ReplicatedRecords.ts"
import { StoredTenantKey } from "../tenants/Tenant.ts"
import { CertificateUses } from "./CertificateUses.ts"
import type { Rotation } from "./rotations.ts"

/** Only issuing checks this limit. A revocation and the records of other nodes always have room. */
export const maxClientCertificates = 100_000

/** Times are in ms since 1970. */
const Stored = Schema.Struct({
  /** In hexadecimal digits, as OpenSSL shows it. */
  serial: Schema.String,
  /** The same as `id` of a `PeerCertificate`. */
  id: Schema.String,
  /** The common name. For a tenant it is qualified, as in "acme/dev1". */
  name: Schema.String,
  tenant: Schema.optional(StoredTenantKey),
  key_type: Schema.String,
  issued_at: Schema.Finite,
  expires_at: Schema.Finite,
  revoked_at: Schema.NullOr(Schema.Finite)
})
export type ClientCertificate = typeof Stored.Type

const json = jsonCodec(Stored)

const revokedPrefix = "revoked "

const isRevocationKey = (key: string): boolean => key.startsWith(revokedPrefix)

const keyOf = ({ revoked_at, serial }: ClientCertificate): string =>
  revoked_at === null ? serial : revokedPrefix + serial

const decode = (key: string, value: Uint8Array): ClientCertificate | undefined => {
  const read = json.decode(key, value)
  return read !== undefined && keyOf(read) === key ? read : undefined
}

export const clientCertificateKind = {
  name: "client_certificate",
  title: "client certificates and revocations",
  codec: { ...json, decode },
  limit: () => maxClientCertificates,
  share: { by: "broker", rule: "Only the operator issues certificates, and a tenant can revoke each one once." },
  join: {
    needsConsent: (key) => !isRevocationKey(key),
    // Revocations always stay, because the settings file of the node may still trust its former CA for clients.
    kept: (rows, merge) => rows.filter(({ key }) => merge !== undefined || isRevocationKey(key)),
    describe: ({ length }) => [`client certificates: ${length}`]
  },
  deletion: "never",
  damage: "lock",
  backup: "whole"
} satisfies RecordKind<ClientCertificate>

/** The part of an id that names the CA (platform/revocation.ts). */
export const issuerOf = ({ id }: { readonly id: string }): string => id.slice(0, id.indexOf(" "))

/** A certificate in use is recorded again after this time. */
const useStepMillis = 7 * 86_400_000

export class ClientCertificates extends ReplicatedRecords<ClientCertificate> {
  /** Called after each revocation, also one of another node. */
  readonly onRevoked = new Signal()
  readonly uses: CertificateUses
  private readonly bySerial = new Map<string, ClientCertificate>()
  private readonly revokedIds = new Set<string>()
  private readonly distrustedIssuers = new Set<string>()

  constructor(journal: RecordJournal) {
    super(journal, clientCertificateKind, clientCertificateKind.limit)
    this.uses = new CertificateUses(journal)
  }

  /** The number of certificates. A revoked one has two records. */
  override get size(): number {
    return this.bySerial.size
  }

  values(): Iterable<ClientCertificate> {
    return this.bySerial.values()
  }

  find(serial: string): ClientCertificate | undefined {
    return this.bySerial.get(serial)
  }

  /** Returns undefined for a certificate of another CA. */
  recordOf({ id }: { readonly id: string }): ClientCertificate | undefined {
    if (this.bySerial.size === 0) return undefined
    const found = this.find(Buffer.from(id.slice(id.indexOf(" ") + 1), "base64").toString("hex").toUpperCase())
    return found?.id === id ? found : undefined
  }

  get hasRevocations(): boolean {
    return this.revokedIds.size > 0
  }

  /** Unlike `isRevoked`, this ignores distrusted CAs, because a planned rotation ends with one too. */
  hasRevocationOf(id: string): boolean {
    return this.revokedIds.has(id)
  }

  isRevoked(peer: { readonly id: string } | undefined): boolean {
    if (peer === undefined) return false
    return this.revokedIds.has(peer.id) ||
      (this.distrustedIssuers.size > 0 && this.distrustedIssuers.has(issuerOf(peer)))
  }

  /** Revokes all certificates of the distrusted CAs. That also holds on a listener that cannot load its files again. */
  distrust(rotations: ReadonlyArray<Rotation>): void {
    const { size } = this.distrustedIssuers
    for (const { from, stage } of rotations) {
      if (stage === "distrusted") this.distrustedIssuers.add(issuerOf({ id: certificateId(from.x509.raw) }))
    }
    if (this.distrustedIssuers.size > size) this.onRevoked.emit()
  }

  /** True if a later certificate of its name has connected, and this one has not since then. */
  isReplaced({ issued_at, name, serial }: ClientCertificate): boolean {
    const newest = this.uses.newest.get(name)
    return newest !== undefined && newest.issued_at > issued_at && this.find(newest.name)?.revoked_at === null &&
      newest.first_at > (this.uses.find(serial)?.last_at ?? 0)
  }

  /** A client has shown this certificate. `now` is in ms since 1970. */
  noteUse(peer: { readonly id: string }, now = Date.now()): void {
    const one = this.recordOf(peer)
    if (one === undefined) return
    const { issued_at, name, serial } = one
    const [use, isReplaced] = [this.uses.find(serial), this.isReplaced(one)]
    if (use !== undefined && !isReplaced && Math.abs(now - use.last_at) < useStepMillis) return
    // The clock of the node that has seen the successor may be ahead.
    const last_at = Math.max(now, isReplaced ? this.uses.newest.get(name)?.first_at ?? 0 : 0)
    this.uses.put({ name: serial, common_name: name, issued_at, first_at: use?.first_at ?? now, last_at })
  }

  /** Records a new certificate or its revocation. */
  put(entry: ClientCertificate, value?: Uint8Array): void {
    this.restore(keyOf(entry), entry)
    this.write(keyOf(entry), entry, value)
    if (entry.revoked_at !== null) this.onRevoked.emit()
  }

  /** The two records of a certificate may arrive in any order. */
  protected override restore(key: string, entry: ClientCertificate): void {
    super.restore(key, entry)
    if (entry.revoked_at !== null) this.revokedIds.add(entry.id)
    if (entry.revoked_at !== null || !this.bySerial.has(entry.serial)) this.bySerial.set(entry.serial, entry)
  }

  protected override accept(_key: string, entry: ClientCertificate, value: Uint8Array): boolean {
    this.put(entry, value)
    return true
  }
}
