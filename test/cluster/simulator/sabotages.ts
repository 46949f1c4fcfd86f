// Deliberate faults in the broker's source. They show that the simulator notices what it is meant to notice.
export interface Sabotage {
  /** From the root of the repository. */
  readonly file: string
  readonly text: string
  readonly replacement: string
}

export const sabotages: Record<string, Sabotage> = {
  // A node that returns does not hear what became of its clients.
  "no-records": {
    file: "src/cluster/sessions/reconcile/ClusterReconciler.ts",
    text: "const record = { node: this.node",
    replacement: "this.records.record = () => {}; const record = { node: this.node"
  },
  // No node publishes the wills of a lost node.
  "no-will-backup": {
    file: "src/cluster/sessions/reconcile/WillBackup.ts",
    text: "this.options.publish(owner.name, clientId, will)",
    replacement: "{}"
  },
  // A late will replaces what its client has published since.
  "late-wills": {
    file: "src/cluster/replicas/RetainedReplica.ts",
    text: "this.backdated.set(will, connectedAt)",
    replacement: ""
  },
  // A client gets a new session although the wait for its node has not ended.
  "no-wait": {
    file: "src/cluster/sessions/reconcile/AwaitedMembers.ts",
    text: "crashMillis = 30_000",
    replacement: "crashMillis = 0"
  },
  // A session takes messages that it has had.
  "no-dedup": {
    file: "src/broker/session/move/DedupWindow.ts",
    text: "!== 0) return false",
    replacement: "!== 0) return true"
  },
  // A node acknowledges messages of a peer before they are on disk.
  "early-ack": {
    file: "src/cluster/forward/Reception.ts",
    text: "if (!wait.isOver(committed) ||",
    replacement: "if (false ||"
  },
  // A commit counts before the holder of the replica has it.
  "no-holder": {
    file: "src/cluster/storeReplicas/Owner.ts",
    text: "if (!wasAwaited) this.settle()",
    replacement: "this.settle(); resume(Effect.succeed(true))"
  },
  // A node with an empty disk gets its links before its replica is adopted.
  "no-gate": {
    file: "src/app/cluster/adoption/ReturningStores.ts",
    text: "if (isIn ||",
    replacement: "if (true ||"
  },
  // A message counts as acknowledged by its subscribers as soon as it is on its way to them.
  "no-puback": {
    file: "src/store/DeferredWrites.ts",
    text: "batches.policy.defer(deferral.unacknowledged)",
    replacement: "batches.policy.defer(deferral.unacknowledged); deferral.unacknowledged = 0"
  },
  // The store keeps a message that has ended, but not the later ones.
  "no-tail": {
    file: "src/store/Journal.ts",
    text: "this.batches.open.finish(delivery)",
    replacement: "if (delivery.qos === 2 || delivery.sequence % 5 > 0) this.batches.open.finish(delivery)"
  },
  // Each QoS 2 message whose identifier waits since an earlier connection counts as a repeat.
  "no-digest": {
    file: "src/broker/connection/publish/Resumption.ts",
    text: "if (known === digest && dup) return true",
    replacement: "return true"
  },
  // A reader of a stream is not told of a gap.
  "no-notice": {
    file: "src/broker/session/streams/StreamReaders.ts",
    text: "if (loss !== undefined) return this.lossNotice(reader, loss)",
    replacement: ""
  },
  // The successor of delayed messages takes their deadlines for times of its own clock.
  "no-shift": { file: "src/cluster/DelayedHandOver.ts", text: "topics, shift)", replacement: "topics, 0)" },
  // A member of a group that is away gives its messages back to nobody.
  "no-return": {
    file: "src/broker/session/groups/GiveBack.ts",
    text: "if (!(group.messages ??= group.queue.beginReturn()).add(message, record)) return false",
    replacement: ""
  },
  // The broker keeps no dead letters, as with a retention of 0.
  "no-letters": {
    file: "src/features/deadLetters/DeadLetters.ts",
    text: "this.settings.retentionMillis > 0",
    replacement: "false"
  },
  // After a split, the settings of one side replace those of the other.
  "no-merge": {
    file: "src/manage/config/stored/Revisions.ts",
    text: "get unmerged()",
    replacement: "unmerged = []; unused()"
  },

  // The others need MODE=database. A node takes a row although a later claim has followed.
  "any-token": {
    file: "test/support/changedRow.ts",
    text: "row?.token !== change.token || row.node !== change.from",
    replacement: "row === undefined"
  },
  // A node gives a client a new session because its owner is out of reach.
  "no-owner": {
    file: "src/cluster/sessions/database/OwnerClaim.ts",
    text: `outcome === "none"`,
    replacement: "true"
  },
  // A clean start leaves the stored session on a node that is out of reach.
  "no-end": {
    file: "test/support/changedRow.ts",
    text: "began: change.begins ? row.token : row.began",
    replacement: "began: row.began"
  },
  // A node commits although another one has its store.
  "no-lease": {
    file: "test/cluster/simulator/Database.ts",
    text: "this.members.get(name)?.writer !== token",
    replacement: "false"
  }
}
