// The endpoints for the broker's own CAs. They are a part of the group in api.ts.
import { Schema } from "effect"
import { HttpApiEndpoint } from "effect/http-api"
import { keyTypes } from "../../config/sections/acme.ts"
import { alone, merged, mergedPages, Missing, missing } from "../../manage/combining.ts"
import { declared } from "../../manage/endpoint.ts"
import { Invalid, NotFound, Refused } from "../../manage/errors.ts"
import { StoppedMessages } from "../../manage/leaks/api.ts"
import { nodeField, pageFields, pageQuery, paging, tenantOfRow } from "../../manage/pages.ts"
import { joinCas } from "./joinCas.ts"

const Purpose = Schema.Literals(["client", "server"])

const Ca = Schema.Struct({
  id: Schema.String,
  /** Whose certificates it signs. */
  purpose: Purpose,
  key_type: Schema.Literals(keyTypes),
  expires_at: Schema.Finite,
  /** "next" waits until clients have it. "active" signs. "retired" is still trusted. */
  state: Schema.Literals(["next", "active", "retired", "distrusted"]),
  has_key: Schema.Boolean,
  /** In the format PEM. */
  certificate: Schema.String,
  /** The tables of the listeners that accept its clients, or that show a certificate of it. */
  listeners: Schema.Array(Schema.String),
  /** The clients whose connection relies on it. */
  connected: Schema.Int,
  /** Its valid client certificates that have no successor in use. */
  not_replaced: Schema.Int
})

const CaList = Schema.Struct({ cas: Schema.Array(Ca), missing })

const CasChanged = Schema.Struct({
  /** All CAs of the purpose. */
  cas: Schema.Array(Ca),
  /** The nodes and workers that have not confirmed the change. */
  not_enforced: Schema.Array(Missing),
  /** Only for a leaked CA for clients. */
  stopped: Schema.optional(StoppedMessages)
})

const OldConnectionsPage = Schema.Struct({
  ...pageFields,
  clients: Schema.Array(Schema.Struct({
    client_id: Schema.String,
    ...tenantOfRow,
    /** The common name of its certificate. */
    name: Schema.NullOr(Schema.String),
    address: Schema.String,
    ca: Schema.String,
    ...nodeField
  }))
})

export type Ca = typeof Ca.Type
export type CaList = typeof CaList.Type
export type CasChanged = typeof CasChanged.Type
export type OldConnectionsPage = typeof OldConnectionsPage.Type

const changes = { success: CasChanged, error: [NotFound, Refused] } as const

export const caEndpoints = [
  HttpApiEndpoint.get("listCas", "/cas", { success: CaList }).pipe(declared({
    summary: "List the broker's own CAs",
    description: "Returns the purpose, state, use and certificate of each.",
    combining: merged<CaList>("members", (all) => ({ cas: joinCas(all) })),
    // The clients of all nodes hold up the rotation of a CA.
    isListOfCluster: true
  })),
  HttpApiEndpoint.get("crl", "/cas/crl", {
    query: { ca: Schema.optional(Schema.String), days: Schema.optional(Schema.FiniteFromString) },
    success: Schema.Struct({ crl: Schema.String, expires_at: Schema.Finite }),
    error: [Invalid, NotFound, Refused]
  }).pipe(declared({
    summary: "Export a revocation list",
    description:
      "Returns a signed CRL in the format PEM for each CA of clients, or for the one with the id in ca. It is valid for 30 days by default.",
    combining: alone
  })),
  HttpApiEndpoint.get("oldConnections", "/cas/connections", {
    query: pageQuery,
    success: OldConnectionsPage,
    error: Invalid
  }).pipe(declared({
    summary: "List the clients that are connected with an old CA",
    description:
      `Their certificate is from a retired or distrusted CA, or they have connected before their listener switched to a new CA. ${paging}`,
    combining: mergedPages,
    isListOfCluster: true
  })),
  HttpApiEndpoint.post("rotateCa", "/cas/rotate", {
    payload: Schema.Struct({ purpose: Purpose, leaked: Schema.optional(Schema.Boolean) }),
    ...changes
  }).pipe(declared({
    summary: "Make a new CA",
    description:
      "A new CA for clients signs at once, and listeners trust both. A new CA for servers waits for the switch. With leaked, all former CAs of the purpose are distrusted at once, and stopped counts the deleted wills and delayed messages of their clients.",
    combining: alone
  })),
  HttpApiEndpoint.post("switchCa", "/cas/switch", {
    payload: Schema.Struct({ back: Schema.optional(Schema.Boolean) }),
    ...changes
  }).pipe(declared({
    summary: "Switch the listeners to the new CA",
    description:
      "The new CA for servers signs their certificates again, with the same keys and hosts. Clients need that CA first. back undoes the switch.",
    combining: alone
  })),
  HttpApiEndpoint.post("distrustCa", "/cas/distrust", {
    payload: Schema.Struct({ purpose: Purpose, force: Schema.optional(Schema.Boolean) }),
    ...changes
  }).pipe(declared({
    summary: "Distrust the retired CAs",
    description:
      "Ends the trust for ever, and deletes their keys. While devices use them, or a node does not respond, the request needs force.",
    combining: alone
  }))
] as const
