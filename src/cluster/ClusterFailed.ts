// The failure that ends the start of a node in a cluster, or a reload of its files.
import { Data } from "effect"

/**
 * `message` is one line for the operator. The exit code is 69 for an address, 74 for a file of the data directory, 78
 * for a setting.
 */
export class ClusterFailed extends Data.TaggedError("ClusterFailed")<{
  readonly message: string
  readonly exitCode: number
}> {}
