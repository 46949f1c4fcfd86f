// A sink writes the results of message rules somewhere: into a database, to a web service, into a file. Each type of
// sink is a file in `sinks/`. Invariant: `write` never reports success for a result that the target has not taken.
import { Data, type Effect, type Scope } from "effect"
import type { SinkSettings } from "../config/Settings.ts"
import type { Envelope } from "./Envelope.ts"

/**
 * "passing" means that the target is away or busy, so the same results are tried again later. "data" means that the
 * target refuses at least one result permanently. "setting" means that an operator has to change the settings or the
 * target, for example add a missing table. The writer then tries again after its longest pause.
 */
export type SinkTrouble = "passing" | "data" | "setting"

export class SinkFailed extends Data.TaggedError("SinkFailed")<{
  readonly trouble: SinkTrouble
  /** One line in words, without secrets. */
  readonly message: string
  /** The target has asked for this pause. */
  readonly retryAfterMillis?: number
  /**
   * The reasons for permanently refused results, by their position in the batch. If this is undefined with "data",
   * nothing was written and the faulty result is unknown.
   */
  readonly refused?: ReadonlyMap<number, string>
  /**
   * The results before this position are written or refused, so only the others are tried again. Not used with "data".
   */
  readonly done?: number
}> {}

/** The template of one rule, ready for one type of sink. */
export interface Writer {
  readonly write: (results: ReadonlyArray<Envelope>) => Effect.Effect<void, SinkFailed>
  /** Returns how many of the waiting results the next batch should have, at least one. Undefined: all. */
  readonly fitting?: (results: number) => number
}

export interface Sink {
  /** Returns a text with the fault if the sink cannot use this template. "" = the default of this type. */
  readonly writer: (template: string) => Writer | string
}

export interface SinkHost {
  /** Relative paths of files start here. */
  readonly dataDir: string
}

export type OpenSink = (settings: SinkSettings, host: SinkHost) => Effect.Effect<Sink, SinkFailed, Scope.Scope>
