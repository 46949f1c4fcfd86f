// A question about receipts, and its way to the nodes that have the answer.
// A question about one receipt goes to the members in turn, until its home responds.
import { type RequestKind, requestKind } from "../../cluster/requests/RequestKind.ts"
import type { Question } from "./readReceipt.ts"
import type { NodeReceipts } from "./ReceiptsService.ts"

export interface QuestionKind<Asked, Answer> {
  readonly kind: RequestKind<Asked, Answer | null>
  /** Undefined: this node is not the home. */
  readonly answer: (here: NodeReceipts, asked: Asked, signal?: AbortSignal) => Promise<Answer | undefined>
}

export const question = <Asked, Answer>(
  name: string,
  limitMillis: number,
  answer: QuestionKind<Asked, Answer>["answer"]
): QuestionKind<Asked, Answer> => ({
  kind: requestKind(name, { limitMillis, maxDelayMillis: 0, maxOpen: 65_536, maxForPeer: 65_536 }),
  answer
})

/** Without an answer, `missing` has the absent members that may be the home. */
export const askHome = async <Asked extends Question, Answer>(
  here: NodeReceipts,
  { answer, kind }: QuestionKind<Asked, Answer>,
  asked: Asked,
  signal?: AbortSignal
): Promise<{ readonly answer: Answer } | { readonly missing: ReadonlyArray<string> }> => {
  const [own, { sync }] = [await answer(here, asked, signal), here]
  if (own !== undefined) return { answer: own }
  if (sync === undefined) return { missing: [] }
  const missing: Array<string> = []
  const options = { limitMillis: asked.waitMillis + kind.limitMillis, ...signal && { signal } }
  for (const peer of sync.candidates(asked.id)) {
    const result = await sync.cluster.requests.ask(kind, peer, asked, options)
    if ("response" in result && result.response !== null) return { answer: result.response }
    if ("error" in result && result.error !== "unsupported") missing.push(peer)
  }
  return { missing }
}

/** Asks this node and the other members at once. */
export const askAll = async <Asked, Answer>(
  here: NodeReceipts,
  { answer, kind }: QuestionKind<Asked, Answer>,
  asked: Asked,
  peers: Iterable<string> = here.sync?.members ?? []
) => {
  const missing: Array<{ readonly node: string; readonly reason: string }> = []
  const ask = async (node: string) => {
    const result = await here.sync?.cluster.requests.ask(kind, node, asked)
    if (result !== undefined && "error" in result) missing.push({ node, reason: result.reason })
    return result !== undefined && "response" in result ? result.response : undefined
  }
  const all = await Promise.all([answer(here, asked), ...Array.from(peers, ask)])
  return { answers: all.filter((one) => one !== undefined && one !== null), missing }
}
