// The management API of one node. The admin socket, the HTTP listeners and the other nodes share it.
import type { ApiDefinition } from "../Api.ts"
import type { ApiHandler } from "../Principal.ts"

export interface NodeApi {
  /** The handler responds for this node alone. */
  readonly handler: ApiHandler
  readonly definition: () => Promise<ApiDefinition>
  /** The dry runs in progress. Those of all resources have one limit. */
  readonly dryRuns: { count: number }
}
