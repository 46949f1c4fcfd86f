// Deliberate faults in the broker's source. They show that the simulator notices what it is meant to notice.
export interface Sabotage {
  /** Below src. */
  readonly file: string
  readonly text: string
  readonly replacement: string
}

export const sabotages: Record<string, Sabotage> = {
  // A node that returns does not hear what became of its clients.
  "no-facts": {
    file: "cluster/sessions/reconcile/ClusterReconciler.ts",
    text: "this.facts.record(clientId, { node",
    replacement: "this.facts.record = () => {}; void (clientId, { node"
  },
  // No node publishes the wills of a lost node.
  "no-executor": {
    file: "cluster/sessions/reconcile/WillExecutor.ts",
    text: "this.options.publish(estate.peer.name, clientId, will)",
    replacement: ""
  },
  // A late will replaces what its client has published since.
  "late-wills": {
    file: "cluster/replicas/RetainedReplica.ts",
    text: "this.backdated.set(will, connectedAt)",
    replacement: ""
  },
  // A session takes messages that it has had.
  "no-receipts": { file: "session/move/Receipts.ts", text: "!== 0) return false", replacement: "!== 0) return true" },
  // A node acknowledges messages of a peer before they are on disk.
  "early-ack": { file: "cluster/forward/Reception.ts", text: "if (batch > committed) break", replacement: "" }
}
