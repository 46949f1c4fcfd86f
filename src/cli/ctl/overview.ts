// Carries out the commands of overviewCommands.ts: asks all workers, combines their answers and prints them.
import { Effect } from "effect"
import type { All } from "../../manage/combining.ts"
import { combinedLog } from "../../manage/support/api.ts"
import { combinedAttention, combinedLoad } from "../../manage/overview/api.ts"
import { type BranchesQuery, combinedBranches } from "../../manage/topicTree/api.ts"
import { askThere, type NodeClient, type Target } from "./askNode.ts"
import { print, tellMissing, type Told } from "./questions.ts"
import { aligned, plain, timeText } from "./render.ts"

const show = <A, E>(
  target: Target,
  question: (node: NodeClient) => Effect.Effect<A, E>,
  combine: (all: All<A>) => A,
  rowsOf: (answer: A) => ReadonlyArray<ReadonlyArray<unknown>>
): Told =>
  Effect.gen(function* () {
    const { missing, there: [first, ...rest] } = yield* askThere(target, question)
    yield* tellMissing(missing)
    const answer = rest.length === 0 ? first.answer : combine([first.answer, ...rest.map((one) => one.answer)])
    yield* print(target, answer, () => aligned(rowsOf(answer).map((row) => row.map((cell) => plain(String(cell))))))
  })

export const load = (target: Target): Told =>
  show(target, (node) => node.overview.load(), combinedLoad, (answer) => [
    ["clients", answer.clients],
    ["messages in/s", answer.in_per_second.toFixed(1)],
    ["messages out/s", answer.out_per_second.toFixed(1)],
    ["dropped/s", answer.dropped_per_second.toFixed(1)]
  ])

export const attention = (target: Target): Told =>
  show(
    target,
    (node) => node.overview.attention(),
    combinedAttention,
    ({ concerns }) =>
      concerns.length === 0
        ? [["Nothing needs attention."]]
        : concerns.map(({ kind, message, subject }) => [kind, subject, message])
  )

export const lastLog = (target: Target): Told =>
  show(
    target,
    (node) => node.support.log(),
    combinedLog,
    ({ lines }) =>
      lines.map(({ at, fields, level, message }) => [timeText(at), level, `${message} ${JSON.stringify(fields)}`])
  )

export const topicTree = (target: Target, query: BranchesQuery): Told =>
  show(target, (node) => node.topicTree.branches({ query }), combinedBranches, ({ branches, total }) => [
    ["TOPIC", "BELOW", "MESSAGES/S", "RETAINED", "VALUE"],
    ...branches.map((one) => [
      one.topic,
      `${one.children}${one.children_exact ? "" : "+"}`,
      one.messages_per_second.toFixed(1),
      one.retained ? "yes" : "no",
      one.preview ?? ""
    ]),
    ...total > branches.length ? [[`${total - branches.length} more: use --search`]] : []
  ])
