// The state of plugins stays in the store of a node that leaves, even if the node has no plugins any more.
import { Layer } from "effect"
import { addHooks } from "../../manage/feature/Extension.ts"
import { pluginStateKind } from "../../store/StoredState.ts"

export const layer = Layer.effectDiscard(addHooks({
  leftBehind: () => ({ record: pluginStateKind, kind: "plugin_state", reason: "each node has its own" })
}))
