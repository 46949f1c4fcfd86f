// The endpoints that make certificates for TLS listeners and clients. All nodes of a cluster share the CAs, so a
// client that trusts one also trusts its later certificates.
// The only private key in a response is that of a new client certificate.
import { Schema } from "effect"
import { HttpApiEndpoint } from "effect/http-api"
import { keyTypes } from "../../config/sections/acme.ts"
import { alone, merged, Missing, missing } from "../../manage/combining.ts"
import { declared, group } from "../../manage/endpoint.ts"
import { Invalid, NotFound, Refused } from "../../manage/errors.ts"
import { StoppedMessages } from "../../manage/leaks/api.ts"
import { pageFields, pageQuery, paging, tenantQuery } from "../../manage/pages.ts"
import { caEndpoints } from "./caApi.ts"

/** Host names and IP addresses. A name may begin with "*.". */
const Hosts = Schema.Array(Schema.String)

const KeyType = Schema.Literals(keyTypes)

const ListenerCa = Schema.Struct({ name: Schema.String, authority: Schema.String })

/** Each CA once, in one text. Undefined if there is none. */
export const bundleOf = (listeners: ReadonlyArray<typeof ListenerCa.Type>): string | undefined =>
  [...new Set(listeners.map(({ authority }) => authority))].join("") || undefined

export const Certificates = Schema.Struct({
  /**
   * Clients have to trust these, in the format PEM: the own CAs of all certificates in use. If none is in use, it is the
   * CA of the next certificate. Null until the first certificate is made, and if listeners use ACME instead.
   */
  authority: Schema.NullOr(Schema.String),
  /** The listeners whose certificate an own CA has signed. */
  listeners: Schema.Array(ListenerCa),
  /** The listeners that get their certificate by ACME, each with one of its domains. */
  acme_listeners: Schema.Array(Schema.Struct({ name: Schema.String, host: Schema.String })),
  /** The stored file with the CAs for clients, for a listener's setting `ca`. The first client certificate makes it. */
  client_ca_file: Schema.optionalKey(Schema.String),
  /** The default for a new certificate: "rsa" if such a one is in use. */
  key_type: KeyType,
  /** The names and addresses of the machines of all nodes, as a proposal. */
  hosts: Hosts,
  missing
})

export const CertificateMade = Schema.Struct({
  /** The names of two stored files. They are the values for the settings `certificate` and `key` of a listener. */
  certificate: Schema.String,
  key: Schema.String,
  hosts: Hosts,
  key_type: Schema.optional(KeyType),
  warnings: Schema.optional(Schema.Array(Schema.String)),
  expires_at: Schema.Finite,
  /** The certificate that clients have to trust, in the format PEM. */
  authority: Schema.String
})

const ListedClientCertificate = Schema.Struct({
  /** The common name. Several certificates may have the same. For a tenant it is TENANT/NAME. */
  name: Schema.String,
  tenant: Schema.optional(Schema.String),
  serial: Schema.String,
  key_type: Schema.String,
  issued_at: Schema.Finite,
  expires_at: Schema.Finite,
  revoked_at: Schema.NullOr(Schema.Finite)
})

const ClientSelection = Schema.Struct({ name: Schema.optional(Schema.String), serial: Schema.optional(Schema.String) })

const ClientCertificatesPage = Schema.Struct({
  ...pageFields,
  certificates: Schema.Array(Schema.Struct({
    ...ListedClientCertificate.fields,
    /** When it has connected last, to within a week. */
    last_used_at: Schema.NullOr(Schema.Finite)
  }))
})

const ClientCertificateIssued = Schema.Struct({
  ...ListedClientCertificate.fields,
  /** Both are in the format PEM. The broker keeps neither. */
  certificate: Schema.String,
  key: Schema.String,
  /** The name of a stored file. It is the value for the setting `ca` of a listener. */
  ca_file: Schema.String,
  /** The listener of the two commands. Null if there is no TLS listener yet. */
  listener: Schema.NullOr(Schema.String),
  listener_command: Schema.String,
  client_command: Schema.String
})

const ClientCertificatesRevoked = Schema.Struct({
  revoked: Schema.Array(ListedClientCertificate),
  /** The nodes and workers that have not confirmed the revocation, so they may still accept the certificates. */
  not_enforced: Schema.Array(Missing),
  stopped: Schema.optional(StoppedMessages)
})

export type ListedClientCertificate = typeof ListedClientCertificate.Type
export type ClientSelection = typeof ClientSelection.Type
export type ClientCertificatesPage = typeof ClientCertificatesPage.Type
export type ClientCertificateIssued = typeof ClientCertificateIssued.Type
export type ClientCertificatesRevoked = typeof ClientCertificatesRevoked.Type
export type Certificates = typeof Certificates.Type
export type CertificateMade = typeof CertificateMade.Type

export const CertificatesApi = group("certificates", {
  prefix: "/api/v1/certificates",
  summary: "Certificates",
  description: "Certificates for TLS listeners and for clients, which the broker's own CAs sign."
}, [
  HttpApiEndpoint.get("show", "/", { success: Certificates }).pipe(declared({
    summary: "Show the CA",
    description:
      "Returns the CAs of the certificates in use, which clients have to trust, and proposes hosts for a new certificate.",
    combining: merged<Certificates>("members", (all) => {
      const ofNodes = all.flatMap(({ listeners }) => listeners)
      const listeners = [...new Map(ofNodes.map((one) => [one.name + one.authority, one])).values()]
      const hosts = [...new Set(all.flatMap(({ hosts }) => hosts))]
      const withAcme = all.flatMap(({ acme_listeners }) => acme_listeners)
      const acme_listeners = [...new Map(withAcme.map((one) => [one.name, one])).values()]
      const authority = bundleOf(listeners) ?? (withAcme.length > 0 ? null : all[0].authority)
      return { ...all[0], authority, listeners, acme_listeners, hosts }
    })
  })),
  HttpApiEndpoint.post("create", "/", {
    payload: Schema.Struct({ hosts: Hosts, key_type: Schema.optional(KeyType) }),
    success: CertificateMade,
    error: [Invalid, Refused]
  }).pipe(declared({
    summary: "Make a certificate",
    description:
      "hosts are the names and addresses that clients connect to. Stores the certificate and its key as files, and changes no setting. The first request for a key_type also makes its CA.",
    combining: alone
  })),
  HttpApiEndpoint.get("listClients", "/clients", {
    query: {
      ...pageQuery,
      ...ClientSelection.fields,
      ...tenantQuery,
      old_ca: Schema.optional(Schema.Literals(["true", "false"])),
      sort: Schema.optional(Schema.Literals(["name", "expires_at"]))
    },
    success: ClientCertificatesPage,
    error: Invalid
  }).pipe(declared({
    summary: "List the client certificates",
    description:
      `Lists all that the broker has issued, also revoked ones. name and serial select by the whole value. old_ca selects the valid ones of retired and distrusted CAs that have no successor in use. ${paging}`,
    combining: alone
  })),
  HttpApiEndpoint.post("issueClient", "/clients", {
    payload: Schema.Struct({
      name: Schema.String,
      key_type: Schema.optional(KeyType),
      days: Schema.optional(Schema.Int),
      tenant: Schema.optional(Schema.String),
      serial: Schema.optional(Schema.String.annotate({ examples: ["01C0FFEE00112233445566778899AABBCC"] }))
    }),
    success: ClientCertificateIssued,
    error: [Invalid, Refused]
  }).pipe(declared({
    summary: "Issue a client certificate",
    description:
      "name becomes the common name. With tenant, the client belongs to that tenant on every listener. days is 1,825 by default. Only this response has the private key. To revoke the certificate if the response is lost, choose its serial: 01 and 32 random hexadecimal digits in upper case. The request changes no setting.",
    combining: alone
  })),
  HttpApiEndpoint.post("revokeClients", "/clients/revoke", {
    payload: ClientSelection.annotate({ examples: [{ name: "meter-17" }] }),
    success: ClientCertificatesRevoked,
    error: [Invalid, NotFound, Refused]
  }).pipe(declared({
    summary: "Revoke client certificates",
    description:
      "Revokes the certificate with this serial, or all with this name, for ever. Their clients are disconnected and refused, and stopped counts their deleted wills and delayed messages. not_enforced names the nodes that have not confirmed it.",
    combining: alone
  })),
  ...caEndpoints
])
