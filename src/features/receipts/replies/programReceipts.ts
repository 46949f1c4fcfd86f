// The receipts and requests of the library. The program reads receipts like an administrator.
import type { ProgramReceipts, ReceiptWait, SendMessage } from "../../../manage/feature/ProgramReceipts.ts"
import type { Parts } from "../../../manage/server/NodeParts.ts"
import type { PublishProperties } from "../../../mqtt/Packet.ts"
import { findReceipt } from "../publishWithReceipts.ts"
import { receiptsOn } from "../ReceiptsService.ts"
import { planOf, Requests } from "./Requests.ts"

const principal = { name: "library", role: "administrator" } as const

export const programReceipts = (
  node: Parts<"clusteredNode" | "currentSettings" | "eventStreams" | "extensions" | "router" | "scheduler">
): ProgramReceipts => {
  const requests = new Requests(node)

  const publish = (properties: PublishProperties | null, send: SendMessage, ready?: Promise<boolean>) =>
    receiptsOn(node).publishers.expect(principal.name, async (withId) => {
      const [id, stamped] = withId(properties)
      await send(stamped, ready)
      return id
    })

  /** The wait ends when the broker stops, so its timer does not keep the process alive. */
  const read = async (id: string, wait: ReceiptWait) => {
    const stop = new AbortController()
    const stream = { end: () => stop.abort() }
    node.eventStreams.add(stream)
    try {
      return await findReceipt(node, { id, principal, ...wait }, stop.signal)
    } finally {
      node.eventStreams.delete(stream)
    }
  }

  return {
    publish,
    read,
    request: async (request, send) => {
      const plan = planOf(node, request)
      if (typeof plan === "string") return { _tag: "Invalid", message: plan }
      return requests.send(plan, {
        name: principal.name,
        clientId: "",
        mountpoint: "",
        seesAllClients: true,
        publish: async (ready) => {
          const id = await publish(plan.properties, send, ready)
          return await ready ? id : undefined
        },
        receiptOf: async (id) => {
          const found = await read(id, { waitMillis: 0, receiver: undefined })
          return "id" in found ? found : undefined
        }
      })
    }
  }
}
