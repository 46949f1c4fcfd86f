// The request and the response of `emqttd ctl cluster invite`.
// They are no part of manage/Api.ts. So neither HTTP nor another node has a route to them, only the socket.
import { Schema } from "effect"

export const InviteRequest = Schema.fromJsonString(Schema.Struct({
  lifetime_millis: Schema.Finite,
  listen: Schema.String,
  advertise: Schema.String,
  force: Schema.Boolean,
  /** True while the HTTP client waits for the end of the restart that it has caused. */
  is_waiting: Schema.Boolean
}))
export type InviteRequest = typeof InviteRequest.Type

export const InviteResponse = Schema.fromJsonString(Schema.Union([
  Schema.TaggedStruct("Invited", {
    token: Schema.String,
    addresses: Schema.Array(Schema.String),
    notes: Schema.Array(Schema.String)
  }),
  Schema.TaggedStruct("Restarting", {}),
  Schema.TaggedStruct("Starting", {}),
  Schema.Struct({ _tag: Schema.Literals(["Refused", "Failed"]), message: Schema.String })
]))
export type InviteResponse = typeof InviteResponse.Type
