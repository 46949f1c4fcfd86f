// An open order at an ACME server, with the key of its certificate. All nodes have it, so a restart or a failover
// continues the order (features/certificates/renewal/).
import { Schema } from "effect"
import { jsonCodec, type RecordKind } from "../../store/RecordKind.ts"

const AcmeOrder = Schema.Struct({
  /** A digest of the certificate that the settings ask for. */
  name: Schema.String,
  url: Schema.String,
  /** In PEM. */
  key: Schema.String,
  /** The upload that the order is to replace, or "". With another one in its place, the order is outdated. */
  follows: Schema.String,
  /** In ms since 1970. */
  ordered_at: Schema.Finite
})
export type AcmeOrder = typeof AcmeOrder.Type

export const acmeOrderKind = {
  name: "acme_order",
  title: "ACME orders",
  codec: jsonCodec(AcmeOrder),
  limit: () => 100,
  share: { by: "operator" },
  // The order belongs to the account of the former cluster.
  join: { needsConsent: () => false, kept: () => [] },
  deletion: "expires",
  damage: "report",
  backup: { withoutSecrets: () => null }
} satisfies RecordKind<AcmeOrder>
