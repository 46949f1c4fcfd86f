// Keeps a node from beginning with an empty store if its operator has removed `?schema=` too early. The node does not
// take the store that it finds, because another cluster may have a node with the same name.
import { Effect } from "effect"
import { withSchema } from "../../../config/storeUrl.ts"
import { storeFailure } from "../../Engine.ts"
import { markIn } from "../Lease.ts"
import { readMemberStores } from "../MemberStores.ts"
import { openPostgresReader } from "../PostgresEngine.ts"
import type { ClusterConnection } from "./ClusterConnection.ts"
import type { ClusterLocation } from "./memberSchema.ts"

const namedStores = "SELECT nspname FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace " +
  "WHERE relname = 'record_key' AND nspname ~ '^[a-z_][a-z0-9_]*$' AND nspname !~ '^emqttd_node_.*_[0-9a-f]{12}$' " +
  "AND has_schema_privilege(n.oid, 'USAGE')"

export const requireNoFormerStore = Effect.fnUntraced(function* (
  connection: ClusterConnection,
  { ca, url }: ClusterLocation,
  node: string
) {
  const isFormerStore = Effect.fnUntraced(function* (schema: string) {
    if ((yield* connection.connector.use((one) => markIn(one, schema))) !== "") return false
    const stores = yield* readMemberStores(yield* openPostgresReader(withSchema(url, schema), ca))
    return stores.get(node)?.schema === schema
  }, Effect.scoped)

  for (const { nspname } of yield* connection.query(namedStores)) {
    const schema = String(nspname)
    // A schema that this node could not read is not its store.
    const isFormer = yield* Effect.catchIf(
      isFormerStore(schema),
      ({ kind }) => kind !== "unreachable",
      () => Effect.succeed(false)
    )
    if (!isFormer) continue
    return yield* Effect.fail(storeFailure(
      "other",
      `store of ${node}: the schema ${schema} has the store of a node with this name. To keep its sessions, start once ` +
        `with ?schema=${schema} in store.url. If it belongs to another cluster, choose another node.name`
    ))
  }
})
