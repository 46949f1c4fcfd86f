// Before a claim for one user, asks the node that has the session whether it belongs to that user. The question goes
// through the responsible member. Plain code in the cluster's turns.
// Invariant: the answer is yes if no node with the session can be reached.
import { FrameKind } from "../../Bus.ts"
import { type Question, writeQuestion, writeQuestionAnswer } from "./directoryFrames.ts"
import type { DirectoryTable } from "./DirectoryTable.ts"
import type { FrameQueue } from "./FrameQueue.ts"
import type { WaitingClaims } from "./WaitingClaims.ts"

export interface UserQuestionsOptions {
  /** The name of this node. */
  readonly self: string
  readonly frames: FrameQueue
  readonly table: Pick<DirectoryTable, "holder">
  readonly waitingClaims: Pick<WaitingClaims, "whenKnown">
  readonly directory: {
    holds(clientId: string): boolean
    reachable(node: string): boolean
    /** The question for a claim of this node is answered. */
    userJudged(request: number, may: boolean): void
  }
  /**
   * Checks whether the session on this node belongs to this user (session/userDigest.ts) or to no user. `reply` is called
   * in a turn of the cluster.
   */
  readonly judge: (clientId: string, mark: string, reply: (may: boolean) => void) => void
}

export class UserQuestions {
  private readonly options: UserQuestionsOptions

  constructor(options: UserQuestionsOptions) {
    this.options = options
  }

  ask(question: Question, node: string): void {
    const { frames, self } = this.options
    if (node === self) this.onQuestion(question)
    else if (!frames.send(node, FrameKind.Question, writeQuestion(question))) this.answer(question, true)
  }

  onQuestion(question: Question): void {
    const { directory, judge, waitingClaims } = this.options
    const { claimant, clientId, mark, passedOn } = question
    if (passedOn || directory.holds(clientId)) return judge(clientId, mark, (may) => this.answer(question, may))
    // Like a claim, the question waits until a node has announced the session.
    waitingClaims.whenKnown(clientId, claimant, () => this.passOn(question))
  }

  private passOn(question: Question): void {
    const { directory, self, table } = this.options
    const holder = table.holder(question.clientId)
    if (holder === undefined || holder === self || holder === question.claimant || !directory.reachable(holder)) {
      return this.answer(question, true)
    }
    this.ask({ ...question, passedOn: true }, holder)
  }

  private answer({ claimant, request }: Question, may: boolean): void {
    const { directory, frames, self } = this.options
    if (claimant === self) directory.userJudged(request, may)
    else frames.send(claimant, FrameKind.QuestionAnswer, writeQuestionAnswer({ request, may }))
  }
}
