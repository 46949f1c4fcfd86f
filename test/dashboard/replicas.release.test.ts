// The page of a cluster says where each replica is, and what that of a dead node would recover.
import { it } from "@effect/vitest"
import { connectDevice } from "../cluster/StoredNode.ts"
import { FreshNode } from "./FreshNode.ts"
import { openPage, patient } from "./openPage.ts"
import { chromiumMissing, startBrowser } from "./startBrowser.ts"

it("shows the replicas, and the command that recovers a dead node", patient, async (context) => {
  context.skip(chromiumMissing !== undefined, chromiumMissing)
  const [a, b] = [await FreshNode.make(), await FreshNode.make()]
  const start = (node: FreshNode, name: string, peer: FreshNode) =>
    node.start([
      ...node.portFlags,
      ...["--node-name", name, "--cluster-listen", node.clusterAddress, "--cluster", peer.clusterAddress],
      ...["cluster.secret=s3cret", "cluster.drain_timeout=0s", "listeners.ws.enabled=false"]
        .flatMap((one) => ["--set", one])
    ])
  const [browser] = await Promise.all([startBrowser(), start(a, "a@one", b), start(b, "b@two", a)])
  context.onTestFinished(async () => void await Promise.all([browser.close(), a.remove(), b.remove()]))
  const ui = await openPage(browser, a.url, await a.loginLink())
  await ui.open("Cluster")
  for (const holder of ["a@one", "b@two"]) await ui.sees(`current on ${holder}`)
  const { client } = await connectDevice(b.port, "meter")
  await client.subscribe("t", 1)
  await client.disconnect()
  const { client: sender } = await connectDevice(b.port, "sender")
  await sender.publish("t", "1", { qos: 1 })
  await b.stop("SIGKILL")
  await ui.sees("The replica of b@two (current on a@one) has 2 sessions and 1 queued message.")
  await ui.sees("cluster remove b@two")
  await ui.sees("on b@two, which is absent")
  await ui.checkAccessibility("Cluster", { isNarrow: true })
  await ui.checkAccessibility("Cluster")
  await ui.close()
})
