// The errors of the management API. Their messages are written for people.
import { Schema } from "effect"

/** An error in one setting. The key is "" if the error belongs to no single setting. */
export const KeyError = Schema.Struct({ key: Schema.String, message: Schema.String })
export type KeyError = typeof KeyError.Type

/** Only the refusal of a change of settings has this field. */
const faults = Schema.optional(Schema.Array(KeyError))

/** The client, user, rule, ban or listener of the request does not exist. */
export class NotFound extends Schema.TaggedError<NotFound>()("NotFound", {
  message: Schema.String
}, { httpApiStatus: 404 }) {}

/** A value of the request is not valid, and nothing was changed. The message names the value and its field. */
export class Invalid extends Schema.TaggedError<Invalid>()("Invalid", {
  message: Schema.String,
  faults
}, { httpApiStatus: 400 }) {}

/** The node cannot or may not carry out the request. */
export class Refused extends Schema.TaggedError<Refused>()("Refused", {
  message: Schema.String,
  /** The code tells programs the reason. docs/reference/configuration.md explains those of a change of settings. */
  code: Schema.optional(Schema.Literals([
    "already_exists",
    "not_on_disk",
    "outdated",
    "set_elsewhere",
    "switched_off",
    "lock_out",
    "costs_more",
    "cannot_apply",
    "needs_passphrase"
  ])),
  faults
}, { httpApiStatus: 409 }) {}

export const refuse = (message: string): Refused => new Refused({ message })

/** Passes the message of another error on, as in `Effect.mapError(change, asRefused)`. */
export const asRefused = ({ message }: { readonly message: string }): Refused => refuse(message)

export const noTenant = (name: string): string => `there is no tenant ${name}`
