// Remembers where each member has its store in PostgreSQL. The records are in the store of this node, so they survive a
// power failure of the whole cluster. This node can then still adopt a member that does not return. Each store records
// its own random id (`storeMark`) under the name of its node. So nobody adopts a schema of the same name in another
// database, or a store that was adopted before.
import { Effect, Option, Schema } from "effect"
import { eachRecord } from "../eachRecord.ts"
import type { Engine, StoreFailure } from "../Engine.ts"
import type { Journal } from "../Journal.ts"

export const memberStoreKind = "cluster_member_store"

const MemberStore = Schema.Struct({
  schema: Schema.String,
  storeMark: Schema.String,
  /** The last known start of the member. */
  epoch: Schema.Finite
})
export type MemberStore = typeof MemberStore.Type

const decode = Schema.decodeUnknownOption(Schema.fromJsonString(MemberStore))

export const readMemberStores = Effect.fnUntraced(function* (
  engine: Pick<Engine, "readRecords">
): Effect.fn.Return<Map<string, MemberStore>, StoreFailure> {
  const found = new Map<string, MemberStore>()
  yield* eachRecord(engine, memberStoreKind, ({ key, value }) => {
    const store = decode(Buffer.from(value).toString())
    if (Option.isSome(store)) found.set(key, store.value)
  })
  return found
})

export class MemberStores {
  /** By the name of the member. This node is among them. */
  readonly all: Map<string, MemberStore>
  private readonly journal: Journal

  constructor(all: Map<string, MemberStore>, journal: Journal) {
    this.all = all
    this.journal = journal
  }

  /** Returns the batch that stores the change. */
  set(name: string, store: MemberStore): number {
    this.all.set(name, store)
    return this.journal.putRecord(memberStoreKind, name, Buffer.from(JSON.stringify(store)))
  }

  delete(name: string): void {
    if (this.all.delete(name)) this.journal.deleteRecord(memberStoreKind, name)
  }
}
