// Publishes the messages of a principal with receipts, and reads a receipt on any node. The handlers of receipts and of
// requests share this.
import {
  type MessageError,
  type PublishedResult,
  type PublishingParts,
  publishMessages
} from "../../manage/messages/publishMessages.ts"
import type { RequestedMessage } from "../../manage/messages/readMessages.ts"
import type { Principal } from "../../manage/Principal.ts"
import type { Parts } from "../../manage/server/NodeParts.ts"
import { ReasonCode } from "../../mqtt/ReasonCode.ts"
import type { ReceiptView } from "./api.ts"
import { askHome } from "./QuestionKind.ts"
import { questions } from "./questions.ts"
import type { Question } from "./readReceipt.ts"
import { receiptsOn } from "./ReceiptsService.ts"
import { noCounts } from "./view.ts"

export type PublishingNeeds = PublishingParts & Parts<"extensions">

export interface Query {
  readonly wait?: number | undefined
  readonly receiver?: string | undefined
}

export const questionOf = (id: string, principal: Principal, { receiver, wait = 0 }: Query) => {
  const { name, role, subject, tenant = subject.tenant } = principal
  return { id, principal: { name, role, tenant }, waitMillis: wait * 1_000, receiver } satisfies Question
}

/** Without a view, `missing` has the absent members that may have the receipt. */
export const findReceipt = async (
  node: Parts<"extensions">,
  question: Question,
  signal?: AbortSignal
): Promise<ReceiptView | { readonly missing: ReadonlyArray<string> }> => {
  const found = await askHome(receiptsOn(node), questions.read, question, signal)
  // A home leaves out the outcomes that it does not know.
  return "answer" in found ? { ...found.answer, counts: { ...noCounts, ...found.answer.counts } } : found
}

type Unpublished = { readonly error: MessageError; readonly index: number }

export interface Published {
  /** The ids of the receipts, in the order of the messages. */
  readonly ids: ReadonlyArray<string>
  readonly results: ReadonlyArray<PublishedResult>
}

/** Like `publishMessages`. */
export const publishWithReceipts = (
  node: PublishingNeeds,
  messages: ReadonlyArray<RequestedMessage>,
  principal: Principal
): Promise<Unpublished | Published> =>
  receiptsOn(node).publishers.expect(principal.name, async (withId) => {
    const index = messages.findIndex(({ topic }) => topic.startsWith("$delayed/"))
    const error = { reasonCode: ReasonCode.TopicNameInvalid, message: "a delayed message cannot have a receipt here" }
    if (index >= 0) return { error, index }
    const ids: Array<string> = []
    const stamped = messages.map((message) => {
      const [id, properties] = withId(message.properties)
      ids.push(id)
      return { ...message, properties }
    })
    const outcome = await publishMessages(node, stamped, principal)
    return "error" in outcome ? outcome : { ...outcome, ids }
  })
