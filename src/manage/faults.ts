// The errors of the management API. Their messages are written for people.
import { Schema } from "effect"

/** The client, user, rule, ban or listener of the request does not exist. */
export class NotFound extends Schema.TaggedError<NotFound>()("NotFound", {
  message: Schema.String
}, { httpApiStatus: 404 }) {}

/** A value of the request is not valid, and nothing was changed. The message names the value and its field. */
export class Invalid extends Schema.TaggedError<Invalid>()("Invalid", {
  message: Schema.String
}, { httpApiStatus: 400 }) {}

/** The node cannot or may not carry out the request. */
export class Refused extends Schema.TaggedError<Refused>()("Refused", {
  message: Schema.String,
  /** The code tells programs that the name is in use, or that the change is in force but not on disk. */
  code: Schema.optional(Schema.Literals(["already_exists", "not_on_disk"]))
}, { httpApiStatus: 409 }) {}
