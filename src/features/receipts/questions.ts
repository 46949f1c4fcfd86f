// The questions about receipts that any node can ask.
import type { ClusteredNode } from "../../manage/cluster/ClusteredNode.ts"
import { copyQuestions } from "./copyQuestions.ts"
import { listReceipts } from "./listReceipts.ts"
import { listReceivers } from "./listReceivers.ts"
import { question, type QuestionKind } from "./QuestionKind.ts"
import { type Question, readReceipt } from "./readReceipt.ts"
import type { NodeReceipts } from "./ReceiptsService.ts"
import { type DenialQuestion, denialQuestionMillis } from "./replies/Denials.ts"

const changes = () => import("./changeReceipt.ts")

export const questions = {
  read: question("receipt", 3_000, readReceipt),
  list: question("receipt list", 15_000, listReceipts),
  receivers: question("receipt receivers", 15_000, listReceivers),
  // The code that walks queues is loaded with its first use.
  cancel: question("cancel receipt", 55_000, async (here, asked: Question) => (await changes()).cancel(here, asked)),
  resend: question("resend receipt", 55_000, async (here, asked: Question) => (await changes()).resend(here, asked)),
  ...copyQuestions,
  denial: question(
    "denied reply",
    denialQuestionMillis,
    async ({ denials }, asked: DenialQuestion) => denials.find(asked)
  )
}

export const serveQuestions = (here: NodeReceipts, { requests }: ClusteredNode): void => {
  const serve = <Asked, Answer>({ answer, kind }: QuestionKind<Asked, Answer>) =>
    requests.serve(kind, async (asked, { signal }) => await answer(here, asked, signal) ?? null)
  for (const one of Object.values<object>(questions)) serve(one as QuestionKind<unknown, unknown>)
}
