// The client certificates that the broker has issued, and their revocations. The records have no keys and no secrets.
// They are a grow-only set: a revocation is a record of its own, and no record is ever replaced by another state or
// deleted. So no merge, limit or clock can undo a revocation.
import { Schema } from "effect"
import { Signal } from "../../std/hooks.ts"
import { jsonCodec, type RecordKind } from "../../store/RecordKind.ts"
import { type RecordJournal, ReplicatedRecords } from "../../store/ReplicatedRecords.ts"

/** Only issuing checks this limit. A revocation and the records of other nodes always have room. */
export const maxClientCertificates = 100_000

/** Times are in ms since 1970. */
const Stored = Schema.Struct({
  /** In hexadecimal digits, as OpenSSL shows it. */
  serial: Schema.String,
  /** The same as `id` of a `PeerCertificate`. */
  id: Schema.String,
  name: Schema.String,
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
  since: "0.3.0",
  codec: { ...json, decode },
  limit: () => maxClientCertificates,
  join: {
    needsConsent: (key) => !isRevocationKey(key),
    // Revocations always stay, because the settings file of the node may still trust its former CA for clients.
    kept: (rows, merge) => rows.filter(({ key }) => merge !== undefined || isRevocationKey(key)),
    describe: ({ length }) => [`client certificates: ${length}`]
  },
  deletion: "never",
  damage: "lock",
  backup: "whole",
  export: "warn"
} satisfies RecordKind<ClientCertificate>

export class ClientCertificates extends ReplicatedRecords<ClientCertificate> {
  /** Called after each revocation, also one of another node. */
  readonly onRevoked = new Signal()
  private readonly bySerial = new Map<string, ClientCertificate>()
  private readonly revokedIds = new Set<string>()

  constructor(journal: RecordJournal) {
    super(journal, clientCertificateKind, clientCertificateKind.limit)
  }

  /** The number of certificates. A revoked one has two records. */
  override get size(): number {
    return this.bySerial.size
  }

  values(): Iterable<ClientCertificate> {
    return this.bySerial.values()
  }

  isRevoked(peer: { readonly id: string } | undefined): boolean {
    return peer !== undefined && this.revokedIds.has(peer.id)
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
