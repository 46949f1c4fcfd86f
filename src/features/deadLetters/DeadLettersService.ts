// The dead letters of a node, for its API and its part of the cluster.
import { Context, type Effect } from "effect"
import type { Redelivery, RedeliveryRequest } from "../../broker/session/redeliver.ts"
import type { DeadLetters } from "./DeadLetters.ts"

export interface OtherNodes {
  readonly names: () => ReadonlyArray<string>
  /** Undefined: the node has not responded, and may have queued the deliveries. */
  readonly redeliver: (node: string, request: RedeliveryRequest) => Effect.Effect<ReadonlyArray<Redelivery> | undefined>
}

export class DeadLettersService extends Context.Service<DeadLettersService, {
  readonly letters: DeadLetters
  /** Set in a cluster, before the first link is up. */
  others?: OtherNodes
}>()("emqttd/DeadLetters") {}
