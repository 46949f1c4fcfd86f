// The endpoints for the backups of nodes, and for one of all members of a cluster. A backup has all payloads and the hashes of all passwords, so
// only administrators may read it. No request names a file.
import { Schema } from "effect"
import { HttpApiEndpoint, HttpApiSchema } from "effect/http-api"
import { alone, everyone, gathered, merged, missing } from "../../manage/combining.ts"
import { declared, group } from "../../manage/endpoint.ts"
import { NotFound, Refused } from "../../manage/errors.ts"
import { Manifest } from "./Manifest.ts"

export const BackupStore = Schema.Struct({
  member: Schema.String,
  /** The node to which the member belongs, and its number there. A node without workers has the worker 1. */
  node: Schema.String,
  worker: Schema.Int
})

export const BackupBegun = Schema.Struct({
  id: Schema.String,
  stores: Schema.Array(BackupStore),
  /** The stored settings with a secret and the uploads with a private key that this backup lacks. Missing if none. */
  left_out: Schema.optionalKey(Schema.Array(Schema.String))
})

export const BackupPiece = Schema.Struct({
  /** The size of the whole store. Null while the member still copies it. */
  size: Schema.NullOr(Schema.Int),
  /** Up to 1 MiB, in base64. */
  bytes: Schema.String,
  /** Comes with the first piece. Only the local `emqttd ctl` gets config files and the membership. */
  manifest: Schema.optionalKey(Manifest)
})

const BackupStep = Schema.Literals(["prepare", "hold", "release", "end"])

export const StepTaken = Schema.Struct({
  ...BackupStore.fields,
  /** All other members that this one knows, also absent ones. */
  others: Schema.Array(Schema.String)
})

const Schedule = Schema.Struct({
  directory: Schema.String,
  interval_seconds: Schema.Finite,
  keep: Schema.Int,
  is_running: Schema.Boolean,
  next_at: Schema.Finite,
  /** Why the last attempt has failed. */
  failure: Schema.optionalKey(Schema.String),
  /** The last 20, the newest first. The state is "unknown" if the disk has not responded. */
  backups: Schema.Array(Schema.Struct({
    file: Schema.String,
    at: Schema.Finite,
    state: Schema.Literals(["verified", "missing", "unknown"])
  }))
})

const BackupsOfNodes = Schema.Struct({
  nodes: Schema.Array(Schema.Struct({
    node: Schema.String,
    /** Why the broker cannot back up the store of this node. */
    impossible: Schema.optionalKey(Schema.String),
    /** Missing without `backup.directory`. */
    schedule: Schema.optionalKey(Schedule)
  })),
  missing
})

export type Schedule = typeof Schedule.Type
export type BackupsOfNodes = typeof BackupsOfNodes.Type
export type BackupStore = typeof BackupStore.Type
export type BackupPiece = typeof BackupPiece.Type
export type BackupStep = typeof BackupStep.Type
export type StepTaken = typeof StepTaken.Type

const id = Schema.String

export const BackupsApi = group("backups", {
  prefix: "/api/v1/backups",
  summary: "Backups",
  description: "Copies of the SQLite stores of a node, or of all members of the cluster as of one moment."
}, [
  HttpApiEndpoint.get("list", "/", { success: BackupsOfNodes }).pipe(declared({
    summary: "List the scheduled backups",
    description: "Returns the schedule of each node, and its last backups.",
    combining: merged<BackupsOfNodes>("members", (all) => ({ nodes: all.flatMap(({ nodes }) => nodes) }))
  })),
  HttpApiEndpoint.post("take", "/now", { error: Refused }).pipe(declared({
    summary: "Write a scheduled backup now",
    description:
      "The node begins its next backup at once, and the list shows the outcome. Afterwards it keeps backup.keep of them, as always.",
    combining: everyone("workers")
  })),
  HttpApiEndpoint.get("download", "/download", {
    success: HttpApiSchema.StreamUint8Array({ contentType: "application/octet-stream" }),
    error: Refused
  }).pipe(declared({
    summary: "Download a fresh backup of this node",
    description:
      "It lacks stored secrets, private keys, the config files and the membership. emqttd store restore takes the file.",
    roles: ["administrator"],
    waits: { seconds: 600, for: "the backup" },
    combining: gathered
  })),
  HttpApiEndpoint.post("begin", "/", { success: BackupBegun, error: Refused }).pipe(declared({
    summary: "Begin a backup of the cluster",
    description:
      "Each member copies its store. The request fails if a member is missing. A member drops its copy after 30 s without a request for it. Over the network, the copies lack stored secrets and private keys, and left_out names them.",
    combining: alone
  })),
  HttpApiEndpoint.get("read", "/:id/stores/:member", {
    params: { id, member: Schema.String },
    query: { position: Schema.optional(Schema.Int.check(Schema.isGreaterThanOrEqualTo(0))) },
    success: BackupPiece,
    error: [NotFound, Refused]
  }).pipe(declared({
    summary: "Read a piece of a member's store",
    description: "The pieces together are a database of SQLite. While size is null, ask again.",
    roles: ["administrator"],
    combining: alone
  })),
  HttpApiEndpoint.delete("end", "/:id", { params: { id }, error: Refused }).pipe(declared({
    summary: "End a backup",
    description: "All members drop their copies.",
    unaudited: "it is a step of a backup, which has its entry",
    combining: alone
  })),
  HttpApiEndpoint.post("step", "/:id/steps", {
    params: { id },
    payload: Schema.Struct({ step: BackupStep }),
    success: StepTaken,
    error: [NotFound, Refused]
  }).pipe(declared({
    summary: "Take one step of a backup on this member",
    description:
      "The member that begins a backup sends these requests. From hold to release the store takes no commit, for 3 s at most.",
    unaudited: "it is a step of a backup, which has its entry",
    combining: alone
  }))
])
