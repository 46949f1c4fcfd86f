// Issues, lists and revokes client certificates. A private key is only in the response that issues it.
import { Clock, Effect, Struct } from "effect"
import { X509Certificate } from "node:crypto"
import { type ClientCertificate, maxClientCertificates } from "../../access/certificates/ClientCertificates.ts"
import { credentialOfCertificate } from "../../access/leaks/Leaks.ts"
import { keyOfTenant } from "../../access/tenants/Tenant.ts"
import { derOf } from "../../base/platform/pem.ts"
import { certificateId } from "../../base/platform/revocation.ts"
import { expiredCaError, findCa, issueClientCertificate } from "../../broker/listener/certificates/issueCertificate.ts"
import { listCas } from "../../broker/listener/certificates/listCas.ts"
import { newKey } from "../../broker/listener/certificates/makeCertificate.ts"
import { isSerial, newSerial } from "../../broker/listener/certificates/newSerial.ts"
import { keyTypes } from "../../config/sections/acme.ts"
import { parseName, qualifiedUserName, tenantNameIn, tenantNameOf } from "../../config/tenantNames.ts"
import { awaitReplicas } from "../../manage/cluster/awaitReplicas.ts"
import { Invalid, noTenant, NotFound, refuse } from "../../manage/errors.ts"
import { stopOnAllNodes } from "../../manage/leaks/stopStolen.ts"
import { commitChange, type Handlers, requireWritable } from "../../manage/server/Handlers.ts"
import { type Parts, runInSlices } from "../../manage/server/NodeParts.ts"
import { jsonOf, requestOf, whyRefused } from "../../manage/server/OtherNodes.ts"
import { atMost, pageResponse } from "../../manage/server/pageResponse.ts"
import { harmlessLimit } from "../../metrics/generalAlerts.ts"
import type { CertificatesApi, ClientCertificatesPage, ClientSelection, ListedClientCertificate } from "./api.ts"
import { isOld, issuersAmong, needsSuccessor } from "./caUse.ts"
import { certificatesInUse, storeUploads } from "./inUse.ts"
import { requiringSettings } from "./requiringSettings.ts"

type Needs = Parts<
  | "auditLog"
  | "builtIn"
  | "catchUp"
  | "clusteredNode"
  | "currentSettings"
  | "delayed"
  | "journal"
  | "leaks"
  | "log"
  | "removals"
  | "scheduler"
  | "sessions"
>

type ClientHandlers = Pick<
  ReturnType<Handlers<typeof CertificatesApi, unknown>>,
  "issueClient" | "listClients" | "revokeClients"
>

const defaultDays = 5 * 365
const maxDays = 20 * 365

/** The name is a common name, and also a part of file names and commands. */
export const isClientName = (name: string): boolean => /^\w[\w.@:-]{0,63}$/.test(name)
export const clientNameRule = "1 to 64 letters, digits and the signs _ . @ : -, with a letter or digit first"

const listed = (one: ClientCertificate): ListedClientCertificate => ({
  ...Struct.omit(one, ["id", "tenant"]),
  ...one.tenant && { tenant: tenantNameOf(one.tenant) }
})

/** Other tools write a serial number in lower case, or with colons. */
const selectedBy = ({ name, serial }: ClientSelection) => {
  const digits = serial?.replaceAll(":", "").toUpperCase()
  return (one: ClientCertificate) => (name ?? one.name) === one.name && (digits ?? one.serial) === one.serial
}

export const clientHandlers = (node: Needs): ClientHandlers => {
  const { clientCertificates: records, uploads } = node.builtIn
  return {
    listClients: ({ query }) => {
      const [isSelected, now] = [selectedBy(query), Date.now()]
      const oldIssuer = query.old_ca === "true" ? issuersAmong(listCas(uploads.all()).filter(isOld)) : undefined
      return pageResponse(node, "certificates", query, () => ({
        entries: atMost(records.size, records.values()),
        nameOf: ({ name, serial }) => `${name} ${serial}`,
        keyOf: query.sort === "expires_at" ? ({ expires_at }) => expires_at : undefined,
        matches: (one) =>
          isSelected(one) && (query.tenant === undefined || listed(one).tenant === query.tenant) &&
          (oldIssuer === undefined || (oldIssuer(one) !== undefined && needsSuccessor(node, one, now))),
        rowOf: (one) => ({ ...listed(one), last_used_at: records.uses.find(one.serial)?.last_at ?? null })
      }))
    },

    issueClient: Effect.fnUntraced(function* ({ payload }) {
      const { days = defaultDays, key_type = "ecdsa", serial = newSerial() } = payload
      const name = parseName(payload.name, payload.tenant).short
      yield* requireWritable(node)
      if (!isClientName(name)) {
        const tenant = payload.tenant === undefined ? tenantNameIn(name) : undefined
        const advice = tenant ? `. For a client of the tenant ${tenant}, name the tenant: --tenant ${tenant}` : ""
        return yield* new Invalid({ message: `name: expected ${clientNameRule}${advice}` })
      }
      if (days < 1 || days > maxDays) return yield* new Invalid({ message: `days: expected 1 to ${maxDays}` })
      if (!isSerial(serial)) {
        return yield* new Invalid({ message: "serial: expected 01 and 32 hexadecimal digits in upper case" })
      }
      if (!node.scheduler.clock.isSystemSet) {
        return yield* refuse(
          "the system clock is not set, so the certificate would have expired already. Set the clock"
        )
      }
      const key = yield* newKey(key_type)
      // The CAs of all key types are made together, so the file that listeners trust stays the same.
      const lacking = keyTypes.filter((type) => findCa(uploads.all(), type, "client") === undefined)
      const caKeys = yield* Effect.forEach(lacking, newKey)
      const now = yield* Clock.currentTimeMillis
      // Nothing waits from here to `put`, so two requests cannot make two CAs or pass the limit.
      if (records.isFull) {
        node.log.warning(
          "client certificate refused: a limit was reached",
          { limit: maxClientCertificates },
          harmlessLimit
        )
        return yield* refuse(`the broker has issued ${maxClientCertificates} client certificates. Use a CA of your own`)
      }
      if (records.find(serial) !== undefined) return yield* refuse(`there is a certificate ${serial} already`)
      const tenant = payload.tenant === undefined ? undefined : node.builtIn.tenants.find(payload.tenant)
      if (payload.tenant !== undefined && tenant === undefined) return yield* refuse(noTenant(payload.tenant))
      const expired = expiredCaError(findCa(uploads.all(), key_type, "client"), now)
      if (expired !== undefined) return yield* refuse(expired)
      const issued = issueClientCertificate(uploads.all(), { name, key, caKeys, days, now, serial, tenant })
      if (issued === undefined) return yield* refuse("the CA for clients was deleted just now. Try again")
      const error = storeUploads(node, issued.uploads)
      if (error !== undefined) return yield* refuse(error)
      const { certificate, trusted } = issued
      const { validTo } = new X509Certificate(certificate)
      const times = { issued_at: now, expires_at: Date.parse(validTo), revoked_at: null }
      const names = tenant ? { name: qualifiedUserName(tenant.name, name), tenant: keyOfTenant(tenant) } : { name }
      const record = { serial, id: certificateId(derOf(certificate)), ...names, key_type, ...times }
      records.put(record)
      // Without its record on disk, nobody could revoke the certificate after a crash. Then the key stays here.
      const commands = yield* commitChange(node, "client certificate issued", { name: record.name, serial, key_type })
        .pipe(
          Effect.mapError(() =>
            refuse(
              "the store cannot write now, so the certificate is not handed out. `emqttd ctl alerts list` says why"
            )
          ),
          Effect.andThen(Effect.promise(() => awaitReplicas(node.clusteredNode))),
          Effect.andThen(commandsFor(node, name, trusted)),
          // Nobody gets the key, also if the client has hung up.
          Effect.onError(() => Effect.sync(() => records.put({ ...record, revoked_at: now })))
        )
      return { ...listed(record), certificate, key, ca_file: trusted, ...commands }
    }),

    revokeClients: Effect.fnUntraced(function* ({ payload }) {
      yield* requireWritable(node)
      const asked = payload.serial ?? payload.name
      if (asked === undefined) return yield* new Invalid({ message: "expected name or serial" })
      const isSelected = selectedBy(payload)
      const now = yield* Clock.currentTimeMillis
      const revoked: Array<ClientCertificate> = []
      yield* runInSlices(node, function* () {
        for (const one of atMost(records.size, records.values())) {
          if (isSelected(one)) revoked.push({ ...one, revoked_at: one.revoked_at ?? now })
          yield 1
        }
      })
      // A repeated revocation is written again, because the first may not have reached the disk or a node.
      for (const one of revoked) records.put(one)
      const [first] = revoked
      if (first === undefined) {
        return yield* new NotFound({ message: `there is no client certificate ${asked.slice(0, 100)}` })
      }
      const fields = { name: first.name, serial: revoked.length === 1 ? first.serial : `all ${revoked.length}` }
      yield* commitChange(node, "client certificate revoked", fields)
      const not_enforced = yield* Effect.promise(() => notEnforcing(node, payload, revoked.length))
      const stopped = yield* stopOnAllNodes(node, revoked.map(({ id }) => credentialOfCertificate(id)))
      return { revoked: revoked.map(listed), not_enforced, stopped }
    })
  }
}

/** Asks each member and worker whether it has the revocations. */
const notEnforcing = async (
  { clusteredNode }: Parts<"clusteredNode">,
  { name, serial }: ClientSelection,
  count: number
) => {
  if (clusteredNode === undefined) return []
  await awaitReplicas(clusteredNode)
  const { otherNodes } = clusteredNode
  const query = new URLSearchParams({ limit: "10000", ...name && { name }, ...serial && { serial } })
  const others = [...new Set([...otherNodes.workers, ...otherNodes.members()])]
  const request = requestOf({ name: otherNodes.self, role: "viewer" }, "GET", `/api/v1/certificates/clients?${query}`)
  const results = await Promise.all(others.map(async (node) => {
    const response = await otherNodes.ask(node, request)
    if ("reason" in response) return [response]
    if (response.status !== 200) return [{ node, reason: whyRefused(response) }]
    const { certificates, total } = jsonOf(response) as ClientCertificatesPage
    const hasAll = total >= count && certificates.every(({ revoked_at }) => revoked_at !== null)
    return hasAll ? [] : [{ node, reason: "the revocation has not reached it" }]
  }))
  return results.flat()
}

/** The commands are for a TLS listener that asks for certificates already, or else for the first one. */
const commandsFor = Effect.fnUntraced(
  function* (node: Parts<"builtIn" | "currentSettings">, name: string, caFile: string) {
    const all = (yield* certificatesInUse(node)).filter(({ isHttp, listener }) => !isHttp && listener.type === "tls")
    const chosen = all.find(({ listener }) => listener.clientCertificate !== "off") ?? all[0]
    const settings = Object.entries(requiringSettings(chosen?.listener.name ?? "tls", caFile))
    const server = `-h ${chosen?.host ?? "localhost"} -p ${chosen?.listener.port ?? 8883}`
    const trust = chosen !== undefined && chosen.ca === undefined ? "--capath /etc/ssl/certs" : "--cafile emqttd-ca.crt"
    return {
      listener: chosen?.listener.name ?? null,
      listener_command: `emqttd ctl config set ${settings.map((pair) => pair.join("=")).join(" ")}`,
      client_command: `mosquitto_pub ${server} ${trust} --cert ${name}.crt --key ${name}.key -q 1 -t test -m hello`
    }
  }
)
