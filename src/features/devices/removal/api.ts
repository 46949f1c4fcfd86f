// The endpoints that remove a device. The node that gets the request leads the removal, and sends its steps to all nodes.
import { Schema } from "effect"
import { HttpApiEndpoint } from "effect/http-api"
import { alone, gathered, Missing } from "../../../manage/combining.ts"
import { declared, group } from "../../../manage/endpoint.ts"
import { Invalid, NotFound, Refused } from "../../../manage/errors.ts"
import { tenantQuery } from "../../../manage/pages.ts"

const flag = Schema.optional(Schema.Literals(["true", "false"]))

const RemovalQuery = Schema.Struct({
  ...tenantQuery,
  dry_run: flag,
  /** "true" also deletes the retained messages that this client id has published. */
  retained: flag,
  /** "true" bans the client id for ever, and a user name of its own that the broker cannot revoke. */
  ban: flag,
  /** The names of kept users and certificates that are to go too. */
  revoke: Schema.optional(Schema.Union([Schema.String, Schema.Array(Schema.String)])),
  /** From a dry run. The request is refused if it would revoke or ban other names now. */
  plan: Schema.optional(Schema.String)
})

const RemovalItem = Schema.Struct({
  kind: Schema.Literals([
    "user",
    "certificate",
    "login",
    "ban",
    "connection",
    "session",
    "will",
    "delayed",
    "retained",
    "access_rule",
    "entry",
    "watch"
  ]),
  /** The name of a user, a certificate, an authenticator or a banned client. */
  name: Schema.optional(Schema.String),
  /** For people. */
  text: Schema.String
})

const DeviceRemoval = Schema.Struct({
  client_id: Schema.String,
  dry_run: Schema.Boolean,
  plan: Schema.String,
  /** The changes that the broker has made, or would make. */
  changes: Schema.Array(RemovalItem),
  /** The items that stay, with the reason and what to do. With a user, a certificate or a login here, the device may return. */
  kept: Schema.Array(RemovalItem),
  /** These nodes may still have the device. */
  missing: Schema.Array(Missing)
})

const RemovalStep = Schema.Struct({
  step: Schema.Literals(["look", "drop_will", "end"]),
  /** "look" finds the other devices with these credentials, and "end" disconnects the clients of these users. */
  names: Schema.Array(Schema.String)
})

const Login = Schema.Struct({
  user_name: Schema.NullOr(Schema.String),
  /** Only a connection tells its authenticator and its certificate. */
  by: Schema.optional(Schema.String),
  certificate: Schema.optional(Schema.Struct({ id: Schema.String, name: Schema.String }))
})

/** The state of the device on one node before the step. */
const DeviceTraces = Schema.Struct({
  logins: Schema.Array(Login),
  /** For each name, some other client ids that use it. */
  others: Schema.Array(Schema.Struct({ name: Schema.String, client_id: Schema.String })),
  peer: Schema.NullOr(Schema.String),
  session: Schema.NullOr(Schema.Struct({ subscriptions: Schema.Int, messages: Schema.Int })),
  will_topic: Schema.NullOr(Schema.String),
  delayed: Schema.Int,
  has_entry: Schema.Boolean,
  /** The client id of a device that is listed under its login. */
  connects_as: Schema.optionalKey(Schema.String)
})

export type RemovalQuery = typeof RemovalQuery.Type
export type RemovalItem = typeof RemovalItem.Type
export type DeviceRemoval = typeof DeviceRemoval.Type
export type RemovalStep = typeof RemovalStep.Type
export type Login = typeof Login.Type
export type DeviceTraces = typeof DeviceTraces.Type

const params = { clientId: Schema.String }

export const DeviceRemovalApi = group("deviceRemoval", {
  prefix: "/api/v1/devices",
  summary: "Removal of devices",
  description: "Locks a stolen device out, and deletes what it has left on all nodes."
}, [
  HttpApiEndpoint.delete("remove", "/:clientId", {
    params,
    query: RemovalQuery.fields,
    success: DeviceRemoval,
    error: [Invalid, NotFound, Refused]
  }).pipe(declared({
    summary: "Remove a device",
    description:
      "Revokes its user and certificates. Then it deletes its connection, session, will, delayed messages, access rules and entry. The will is not published. With dry_run=true the response only says what would go. Pass its plan on, so that no other credentials go than those you have seen. Credentials that other devices may need are kept, unless revoke names them. retained=true deletes its retained messages, and ban=true bans it. Repeat the request if missing names a node.",
    exampleQuery: { dry_run: "true" },
    forTenants: "Only the tenant's devices and credentials, and without a ban.",
    combining: gathered
  })),
  HttpApiEndpoint.post("step", "/:clientId/removal-step", {
    params,
    query: tenantQuery,
    payload: RemovalStep,
    success: DeviceTraces,
    error: [NotFound, Refused]
  }).pipe(declared({
    summary: "Carry out one step of a removal on one node",
    description: "Nodes send this request to each other. To remove a device, use DELETE /api/v1/devices/ID.",
    forTenants: "Only the tenant's devices.",
    combining: alone
  }))
])
