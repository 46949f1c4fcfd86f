/**
 * These types describe a child to its supervisor. They also hold what the supervisor shows and reports about the child.
 * Code that starts children writes `ChildSpec`. `ctl tree` reads `TreeNode`, and the log reads `CrashReport`.
 */
import type { Effect, Scope } from "effect"
import type { Actor } from "./Actor.ts"

/**
 * permanent: always restarted. transient: restarted after a crash. temporary: never restarted, and forgotten when it
 * ends.
 */
export type Restart = "permanent" | "transient" | "temporary"

export interface ChildSpec {
  /**
   * Unique under its supervisor. Use a number if there can be very many children. They need less memory, but they have
   * no order among each other. The supervisor cannot find them by their id, and does not notice a repeated number.
   */
  readonly id: string | number
  readonly kind: "worker" | "supervisor"
  readonly restart: Restart
  /**
   * The program of one life: an actor (needs the least memory), or an effect whose scope closes at the end of each
   * life.
   */
  readonly start: Actor | Effect.Effect<unknown, unknown, Scope.Scope>
  /** Returns the children of this child for the tree, at most `limit`. */
  readonly inspect?: (limit: number) => Pick<TreeNode, "children" | "omitted">
}

export interface TreeNode {
  readonly name: string
  readonly kind: "worker" | "supervisor"
  readonly restart: Restart
  readonly status: "running" | "restarting" | "stopping" | "ended"
  readonly restarts: number
  readonly children: ReadonlyArray<TreeNode>
  /** Number of children that are not in the list. Absent if the list is complete. */
  readonly omitted?: number
}

export interface CrashReport {
  readonly supervisor: string
  readonly child: string
  /** Number of restarts of this child, this one included. */
  readonly restarts: number
  /** Formatted for people. */
  readonly cause: string
  /** The error or defect. Undefined if a permanent child ended without one. */
  readonly defect: unknown
  /**
   * restarted: immediately. restart-later: after delayMillis. ended: it will not be restarted. gave-up: too many
   * restarts, so the supervisor ends too. abandoned: the child did not end within its time limit, and nobody waits
   * for it any longer.
   */
  readonly action: "restarted" | "restart-later" | "ended" | "gave-up" | "abandoned"
  readonly delayMillis: number
}
