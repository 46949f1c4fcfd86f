// Decides how long the callers of an endpoint wait: `emqttd ctl`, the dashboard, and a node that passes a request on.
// Invariant: each waits longer than the one that it asks, so the error that names the real cause arrives first.

/** The declaration of an endpoint that may take long. */
export interface Wait {
  readonly seconds: number
  /** Completes "waiting for". */
  readonly for: string
  /** The request changes nothing, although its method is not GET. */
  readonly isTest?: boolean
}

export const dryRunWait: Wait = { seconds: 60, for: "the test", isTest: true }

/** New settings may open listeners, load plugins and reach back ends, on each node. */
export const settingsWait: Wait = { seconds: 50, for: "the change to take effect" }

/** Any change may wait for the disk and for other nodes. */
const changeSeconds = 20
const clientMarginSeconds = 10
export const nodeMarginMillis = 2_000

export interface TimeLimits {
  readonly clientSeconds: number
  readonly betweenNodesMillis: number
  readonly waitsFor: string
  /** The request may still take effect after a time-out. */
  readonly isChange: boolean
}

export const timeLimits = (method: string, wait?: Wait, awaitsSeveralNodes = false): TimeLimits => {
  const isChange = method !== "GET" && wait?.isTest !== true
  const seconds = wait?.seconds ?? (isChange ? changeSeconds : 0)
  return {
    clientSeconds: seconds + clientMarginSeconds,
    // A frozen node must not hold up the quick responses of the others.
    betweenNodesMillis: (awaitsSeveralNodes && wait === undefined ? 0 : seconds * 1000) + nodeMarginMillis,
    waitsFor: wait?.for ?? "the node",
    isChange
  }
}

export const mayStillHappen = "The change may still take effect. Check that before you repeat it."
