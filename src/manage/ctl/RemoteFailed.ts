// A request of `emqttd ctl --url` that has failed, at the node or at the provider of its login.
import { Data, Predicate } from "effect"
import { exitWith } from "../../base/terminal/Exit.ts"

/** `message` is one line without "emqttd:". */
export class RemoteFailed extends Data.TaggedError("RemoteFailed")<{
  readonly message: string
  readonly exitCode: number
  /** The kind of the error, if the node has named one. */
  readonly tag?: string | undefined
}> {}

/** Takes the error of a request, whose reason may have a `RemoteFailed` as its cause. */
const hasTag = (tag: string) => (error: unknown): boolean =>
  Predicate.hasProperty(error, "reason") && Predicate.hasProperty(error.reason, "cause") &&
  error.reason.cause instanceof RemoteFailed && error.reason.cause.tag === tag

export const isForbidden = hasTag("Forbidden")

export const exitFor = ({ exitCode, message, tag }: RemoteFailed) => exitWith(exitCode, [`emqttd: ${message}`], tag)
