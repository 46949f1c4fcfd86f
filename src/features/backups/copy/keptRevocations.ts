// Finds the records that a restore takes from the store that it replaces, so that no stolen credential works again:
// the markers of leaks with the present secrets of their names, revoked certificates, distrusted CAs, and later CRLs.
// Invariant: a record keeps its timestamp. So it wins in the cluster, also over a node that has only the backup.
import { Effect } from "effect"
import { accountKind } from "../../../access/accounts/Account.ts"
import { clientCertificateKind } from "../../../access/certificates/ClientCertificates.ts"
import { isSameCa, ownCasIn, rotationsIn, stageOf } from "../../../access/certificates/rotations.ts"
import { keyKind } from "../../../access/keys/ApiKeys.ts"
import { credentialOfMarker, leakKind } from "../../../access/leaks/Leaks.ts"
import { supersededBy } from "../../../access/uploads/supersededLists.ts"
import { isCaName, type Upload, uploadKind } from "../../../access/uploads/Upload.ts"
import { userKind } from "../../../access/users/User.ts"
import { recordTimeKind, timestampKeyOf } from "../../../cluster/replicas/RecordReplica.ts"
import { changedKeys, recordOf, type Revision, revisionAfter } from "../../../config/stored/Revision.ts"
import type { TenantKey } from "../../../config/tenantNames.ts"
import { readLatestRevision, revisionKindName } from "../../../manage/config/stored/Revisions.ts"
import { eachRecord } from "../../../store/eachRecord.ts"
import type { Changes, Engine } from "../../../store/Engine.ts"
import type { RecordKind } from "../../../store/RecordKind.ts"

type RecordChange = Changes["records"][number]
type Reader = Pick<Engine, "readRecords">

export interface Stores {
  readonly backup: Reader
  readonly present: Reader
}

/** The changes of the backup, and the names of what they revoke. */
export interface Kept {
  readonly title: string
  readonly names: ReadonlyArray<string>
  readonly changes: ReadonlyArray<RecordChange>
}

/** The records of one kind in both stores, by their keys. */
interface Both<A> {
  readonly old: ReadonlyMap<string, A>
  readonly now: ReadonlyMap<string, A>
  /** Gives the backup the present record of this key, or deletes its own if there is none. */
  readonly keep: (key: string) => RecordChange
}

const readBoth = Effect.fnUntraced(function* <A>({ backup, present }: Stores, { codec, name }: RecordKind<A>) {
  const [old, now, values] = [new Map<string, A>(), new Map<string, A>(), new Map<string, Uint8Array>()]
  yield* eachRecord(backup, name, ({ key, value }) => {
    const entry = codec.decode(key, value)
    if (entry !== undefined) old.set(key, entry)
  })
  yield* eachRecord(present, name, ({ key, value }) => {
    const entry = codec.decode(key, value)
    if (entry === undefined) return
    now.set(key, entry)
    values.set(key, value)
  })
  return { old, now, keep: (key) => ({ kind: name, key, value: values.get(key) ?? null }) } satisfies Both<A>
})

type Credential = ReturnType<typeof credentialOfMarker>

/** The marker of a tenant concerns only its own logins. A later holder of the name in another tenant replaces none. */
const leakedLogins = Effect.fnUntraced(function* <A extends { readonly tenant?: TenantKey | undefined }>(
  stores: Stores,
  kind: RecordKind<A>,
  leaked: ReadonlyArray<Credential>
) {
  const { keep, now, old } = yield* readBoth(stores, kind)
  return leaked.flatMap(({ declaredBy, name }): ReadonlyArray<RecordChange> => {
    const login = old.get(name)
    if (login === undefined || (declaredBy !== undefined && declaredBy !== login.tenant)) return []
    return [now.get(name)?.tenant === login.tenant ? keep(name) : { ...keep(name), value: null }]
  })
})

/** The successors come with their keys, because the broker could otherwise issue no certificate. */
const distrustedCas = ({ keep, now, old }: Both<Upload>): Kept => {
  const casIn = (upload: Upload) => isCaName(upload.name) || stageOf(upload.name) ? ownCasIn(upload.text) : []
  const known = [...old.values()].flatMap(({ text }) => ownCasIn(text))
  const distrusted = rotationsIn([...now.values()])
    .filter(({ from, name, stage }) =>
      stage === "distrusted" && !old.has(name) && known.some((ca) => isSameCa(ca, from))
    )
    .map(({ from }) => from)
  const added = [...now.values()].filter((upload) =>
    !old.has(upload.name) && casIn(upload).some(({ side }) => distrusted.some((ca) => ca.side === side))
  )
  const keys = [...old.values()].filter((upload) =>
    isCaName(upload.name) && casIn(upload).some((ca) => distrusted.some((one) => isSameCa(one, ca)))
  )
  const names = [...new Set(distrusted.map(({ id }) => id))]
  return { title: "distrusted CAs", names, changes: [...added, ...keys].map(({ name }) => keep(name)) }
}

/** Adds a revision to the backup, with the present settings of leaked issuers and the later CRLs of listeners. */
const revokingSettings = Effect.fnUntraced(function* (
  { backup, present }: Stores,
  uploads: Both<Upload>,
  issuers: ReadonlyArray<string>,
  made: Pick<Revision, "node" | "time">
) {
  const parent = yield* readLatestRevision(backup)
  const [old, now] = [parent.values, (yield* readLatestRevision(present)).values]
  // A table without a stored issuer may accept the tokens of each one.
  const isOfLeakedIssuer = (key: string): boolean => {
    const [table] = /^(?:auth_jwt|jwt_issuers\.[^.]+)\./.exec(key) ?? []
    if (table === undefined || issuers.length === 0 || ![...old.keys()].some((one) => one.startsWith(table))) {
      return false
    }
    const named = [old.get(`${table}issuer`) ?? []].flat()
    return named.length === 0 || issuers.some((issuer) => named.includes(issuer))
  }
  // A CRL fits only the CAs of its listener.
  const isLaterList = (key: string): boolean => {
    const [, table] = /^(listeners\.[^.]+\.)crl$/.exec(key) ?? []
    const [former, later] = [uploads.old.get(String(old.get(key))), uploads.now.get(String(now.get(key)))]
    if (table === undefined || later === undefined || old.get(`${table}ca`) !== now.get(`${table}ca`)) return false
    return former === undefined ? !old.get(key) : supersededBy(later, [former]).length > 0
  }
  const names = changedKeys(old, now).filter((key) => isOfLeakedIssuer(key) || isLaterList(key))
  const title = "stored settings of leaked issuers, and later CRLs"
  if (names.length === 0) return { title, names, changes: [] }
  const values = new Map([
    ...[...old].filter(([key]) => !names.includes(key)),
    ...[...now].filter(([key]) => names.includes(key))
  ])
  const revision = revisionAfter(parent, { ...made, author: "emqttd store restore", settles: [], values })
  const files = names.map((key) => String(now.get(key))).filter((name) => uploads.now.has(name))
  const record = { kind: revisionKindName, key: revision.id, value: recordOf(revision) }
  return { title, names, changes: [record, ...files.map(uploads.keep)] }
})

/** `made` names the node and the time for a new revision of the stored settings. */
export const keptRevocations = Effect.fnUntraced(function* (stores: Stores, made: Pick<Revision, "node" | "time">) {
  const markers = yield* readBoth(stores, leakKind)
  const later = [...markers.now.values()].filter(({ epoch, name }) => epoch > (markers.old.get(name)?.epoch ?? 0))
    .map(({ name }) => name)
  const leaked = (kind: string) => later.map(credentialOfMarker).filter((one) => one.kind === kind)
  const certificates = yield* readBoth(stores, clientCertificateKind)
  const revoked = [...certificates.now].filter(([key, one]) => one.revoked_at !== null && !certificates.old.has(key))
  const uploads = yield* readBoth(stores, uploadKind)
  const all: ReadonlyArray<Kept> = [
    {
      title: "leaked credentials",
      names: later,
      changes: [
        ...later.map(markers.keep),
        ...yield* leakedLogins(stores, userKind, leaked("user")),
        ...yield* leakedLogins(stores, keyKind, leaked("key")),
        ...yield* leakedLogins(stores, accountKind, leaked("account"))
      ]
    },
    {
      title: "revoked certificates",
      names: revoked.map(([, { name }]) => name),
      changes: revoked.map(([key]) => certificates.keep(key))
    },
    distrustedCas(uploads),
    yield* revokingSettings(stores, uploads, leaked("issuer").map(({ name }) => name), made)
  ]
  const records = new Map(all.flatMap(({ changes }) => changes).map((one) => [timestampKeyOf(one), one]))
  const timestamps = new Map<string, Uint8Array>()
  yield* eachRecord(stores.present, recordTimeKind, ({ key, value }) => records.has(key) && timestamps.set(key, value))
  const changes = [...records].flatMap(([key, record]) => [
    record,
    { kind: recordTimeKind, key, value: timestamps.get(key) ?? null }
  ])
  return { all, changes }
})
