// The home of a receipt asks other nodes to cancel or resend their copies. That code is loaded with its first use.
import type { CancelledCopies, ResentCopies } from "./changeCopies.ts"
import { question } from "./QuestionKind.ts"

const changes = () => import("./changeCopies.ts")

export const copyQuestions = {
  cancelCopies: question(
    "cancel copies",
    45_000,
    async (here, asked: CancelledCopies) => (await changes()).cancelCopies(here, asked)
  ),
  resendCopies: question(
    "resend copies",
    5_000,
    async (here, asked: ResentCopies) => (await changes()).resendCopies(here, asked)
  )
}
