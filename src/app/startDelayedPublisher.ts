// Starts to publish the delayed messages. Plugins, message rules and listeners have to run by now.
import type { ClusteredNode } from "../manage/cluster/ClusteredNode.ts"
import { DelayedPublisher } from "../publish/delayed/DelayedPublisher.ts"
import type { Shutdown } from "./Shutdown.ts"
import type { Core } from "./startCore.ts"

export const startDelayedPublisher = (
  { root, services }: Core,
  clusteredNode: ClusteredNode | undefined,
  shutdown: Shutdown
): void => {
  const start = new DelayedPublisher({
    ...services,
    publish: services.rewriter.direct,
    isClosed: () => shutdown.hasBegun || clusteredNode?.state === "left"
  })
  root.startChild({ id: "delayed messages", kind: "worker", restart: "permanent", start })
}
