// The endpoints that make certificates for TLS listeners. All nodes of a cluster share one CA, so a client that
// trusts it also trusts later certificates.
// No response contains a private key.
import { Schema } from "effect"
import { HttpApiEndpoint } from "effect/http-api"
import { alone, merged, missing } from "../combining.ts"
import { endpoint, group } from "../endpoint.ts"
import { Invalid, Refused } from "../errors.ts"

/** Host names and IP addresses. A name may begin with "*.". */
const Hosts = Schema.Array(Schema.String)

export const Certificates = Schema.Struct({
  /** The certificate that clients have to trust, in the format PEM. Null until the first certificate is made. */
  authority: Schema.NullOr(Schema.String),
  /** The names and addresses of the machines of all nodes, as a proposal. */
  hosts: Hosts,
  missing
})

export const CertificateMade = Schema.Struct({
  /** The names of two stored files. They are the values for the settings `certificate` and `key` of a listener. */
  certificate: Schema.String,
  key: Schema.String,
  hosts: Hosts,
  expires_at: Schema.Finite,
  /** The certificate that clients have to trust, in the format PEM. */
  authority: Schema.String
})

export type Certificates = typeof Certificates.Type
export type CertificateMade = typeof CertificateMade.Type

export const CertificatesApi = group("certificates", {
  prefix: "/api/v1/certificates",
  summary: "Certificates",
  description: "Certificates for TLS listeners, which the broker's own CA signs."
}, [
  endpoint(HttpApiEndpoint.get("show", "/", { success: Certificates }), {
    summary: "Show the CA",
    description: "Returns the certificate that clients have to trust, and proposes hosts for a new certificate.",
    combining: merged<Certificates>("members", (all) => ({
      ...all[0],
      hosts: [...new Set(all.flatMap(({ hosts }) => hosts))]
    }))
  }),
  endpoint(
    HttpApiEndpoint.post("create", "/", {
      payload: Schema.Struct({ hosts: Hosts }),
      success: CertificateMade,
      error: [Invalid, Refused]
    }),
    {
      summary: "Make a certificate",
      description:
        "hosts are the names and addresses that clients connect to. Stores the certificate and its key as files, and changes no setting. The first request also makes the CA.",
      combining: alone
    }
  )
])
