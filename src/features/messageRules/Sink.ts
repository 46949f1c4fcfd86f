// A sink writes the results of message rules somewhere: into a database, to a web service, into a file. Each type of
// sink is a folder in `sinks/`. `write` never reports success for a result that the target has not taken.
import { Data, Effect, type Scope } from "effect"
import type { Envelope } from "./Envelope.ts"
import type { SinkSettings } from "./settings/sinks.ts"
import type { Columns } from "./sql/Scope.ts"
import type { Statement } from "./sql/Syntax.ts"
import type { ValueMap } from "./sql/Value.ts"
import type { Parsed } from "./template.ts"

/**
 * "passing" means that the target is away or busy, so the same results are tried again later. "data" means that the
 * target refuses at least one result permanently. "setting" means that an operator has to change the settings or the
 * target, for example add a missing table. The writer then tries again after its longest back-off.
 */
export type FailureKind = "passing" | "data" | "setting"

export class SinkFailed extends Data.TaggedError("SinkFailed")<{
  readonly kind: FailureKind
  /** One line in the broker's own words, without secrets and without values. The log and all viewers may show it. */
  readonly message: string
  /** The words of the target. They may quote values, so only those who may read payloads see them. */
  readonly response?: string | undefined
  /**
   * Only with "data": the same response would also come if the settings were wrong, as a 404 does. The result waits,
   * and is dead-lettered only if the target refuses it again after it has taken another one.
   */
  readonly isDoubtful?: boolean
  /** The target has asked for this back-off. */
  readonly retryAfterMillis?: number | undefined
  /**
   * The reasons for permanently refused results, by their position in the batch. If this is undefined with "data",
   * nothing was written and the invalid result is unknown.
   */
  readonly refused?: ReadonlyMap<number, SinkRefusal>
  /**
   * The results before this position are written or refused, so only the others are tried again. Not used with "data".
   */
  readonly done?: number
  /** Replaces `done` for a target that takes results out of turn: only the results at these positions are tried again. */
  readonly left?: ReadonlySet<number>
}> {}

/** "doubtful" is "data" with `isDoubtful`. */
export type Verdict = FailureKind | "doubtful"

export const sinkFailed = (
  verdict: Verdict,
  said: Pick<SinkFailed, "response" | "message" | "retryAfterMillis">
): SinkFailed =>
  new SinkFailed(
    verdict === "doubtful" ? { ...said, kind: "data", isDoubtful: true } : { ...said, kind: verdict }
  )

export const wrongSetting = (message: string): SinkFailed => new SinkFailed({ kind: "setting", message })

/** A text is a `message` without a response. */
export type SinkRefusal = string | SinkFailed

/** The reason with the target's response, for those who may read payloads. */
export const fullReason = (refusal: SinkRefusal): string => {
  if (typeof refusal === "string") return refusal
  return refusal.response === undefined ? refusal.message : `${refusal.message}: ${refusal.response}`
}

export type Keep = (result: ValueMap, message: Columns) => Pick<Envelope, "context" | "fields">

/** The template of one rule, ready for one type of sink. */
export interface Writer {
  readonly write: (results: ReadonlyArray<Envelope>) => Effect.Effect<void, SinkFailed>
  /** True if only one batch may be under way, so that all results stay in order, not only those of one client. */
  readonly isSerial?: boolean
  /** True for a result that `write` has left out, because its message has been at the target before. */
  readonly isLoop?: (result: Envelope) => boolean
  /** Chooses what is stored of a result and its message. Undefined: the fields of the result. */
  readonly keep?: Keep | undefined
  /**
   * If this is defined, the target holds bytes, and gets them with `bytes = "auto"`. Returns true if the bytes of this
   * result become base64 all the same, as within JSON.
   */
  readonly encodesBytes?: (result: Envelope) => boolean
  /** Returns how many of the waiting results the next batch should have, at least one. Undefined: all. */
  readonly fitting?: (results: number) => number
  /** If this is defined, a long run of refusals counts as a failure, and this text says where to look. */
  readonly adviceIfAllRefused?: string
  /** Lets the target check the template without writing. Returns the finding, or undefined if it cannot check it. */
  readonly check?: Effect.Effect<string | undefined, SinkFailed>
}

/** For a template that cannot work with the settings of its sink. The results wait. */
export const failingWriter = (message: string): Writer => {
  const failure = Effect.fail(wrongSetting(message))
  return { write: () => failure, check: failure }
}

/** A finding that does not show whether the target would take a result. */
export interface DoubtfulFinding {
  readonly text: string
  readonly advice: string
}

export interface Sink {
  /** Reaches the target without writing a result. Returns the finding in words. */
  readonly probe: Effect.Effect<string | DoubtfulFinding, SinkFailed>
  /** The template "" stands for the default of this type. A dry run has no `statement`. */
  readonly writer: (template: string, statement?: Statement) => Parsed<Writer>
  /** Only SQL databases have it. Runs a statement without parameters. */
  readonly execute?: (sql: string) => Effect.Effect<void, SinkFailed>
}

export interface SinkHost {
  /** Relative paths of files start here. */
  readonly dataDir: string
  /** The lasting name of this broker or cluster. Checks and dry runs have none. */
  readonly brokerName?: () => string
}

/**
 * Checks the settings, and must not open a connection yet. All types of sinks share one table of settings, so a sink
 * that cannot encrypt has to refuse `tls`.
 */
export type OpenSink = (settings: SinkSettings, host: SinkHost) => Effect.Effect<Sink, SinkFailed, Scope.Scope>

/**
 * Turns an exception within a sink into a failure that the operator sees. One value may have caused it, or the
 * settings, so the failure is doubtful. The text of an error may quote a value, so the message has only its type and
 * its location.
 */
export const failureOfDefect = (defect: unknown): SinkFailed => {
  const { message = String(defect), name = "Error", stack = "" } = defect instanceof Error ? defect : {}
  const location = /^\s+at .*?([\w.-]+:\d+):\d+\)?$/m.exec(stack.replace(message, ""))?.[1]
  return sinkFailed("doubtful", {
    message: `the sink has failed with a defect (${name}${location === undefined ? "" : ` at ${location}`})`,
    response: message.replace(/\s+/g, " ").slice(0, 300)
  })
}
