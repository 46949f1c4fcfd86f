// Shows the state of the node, and makes it read its settings again.
import { Effect } from "effect"
import { noticeDisplacedFiles } from "../../store/noticeDisplacedFiles.ts"
import { withinLimit } from "../pages.ts"
import { previewOfNodes } from "../preview/Preview.ts"
import { type Handlers, logChange } from "../server/Handlers.ts"
import { nodeName, type Parts } from "../server/NodeParts.ts"
import type { NodeApi } from "./api.ts"
import { nodeStatus } from "./nodeStatus.ts"

type Needs = Parts<
  | "auditLog"
  | "builtIn"
  | "catchUp"
  | "currentSettings"
  | "engine"
  | "extensions"
  | "isClosing"
  | "listeners"
  | "log"
  | "losses"
  | "monitor"
  | "overload"
  | "program"
  | "recorders"
  | "scheduler"
  | "services"
  | "sessions"
  | "tree"
>

const defaultTreeLimit = 10

export const handlers: Handlers<typeof NodeApi, Needs> = (node) => ({
  status: () => Effect.map(noticeDisplacedFiles(node.engine, node.services.journal), () => nodeStatus(node)),
  tree: ({ query }) => Effect.succeed(node.tree(withinLimit(query.limit, defaultTreeLimit))),
  counters: () => Effect.succeed({ ...node.services.counters.snapshot() }),
  reload: () => Effect.andThen(logChange(node, "reload of the settings requested"), node.program.reload),
  previewReload: () =>
    Effect.map(node.program.previewReload, (own) => {
      const nodes = [{ node: nodeName(node), ...own }]
      return { nodes, preview: previewOfNodes(nodes) }
    })
})
