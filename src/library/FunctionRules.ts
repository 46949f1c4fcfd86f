// Makes the host program's function `authorize` the first source of access rules. True leaves the decision to the other
// sources, so the function can only take rights away.
// Invariant: no result is kept. A change in the host program holds from the next packet on.
import { type AskedSource, awaited, type FetchedDecision, type RuleQuestion } from "../access/rules/AskedRules.ts"
import type { Decision, Subject } from "../access/rules/Rule.ts"
import { shown } from "../plugin/readOutcome.ts"
import type { Calls } from "./Calls.ts"
import type { AccessRequest } from "./LibraryApi.ts"

const name = "authorize"

const denied: Decision = { allowed: false, file: undefined, line: 0, by: name }
const sourceFailed: Decision = { ...denied, by: "authorize has failed", sourceFailed: true }

const decisionOf = (result: unknown): Decision | undefined => {
  if (typeof result === "boolean") return result ? undefined : denied
  throw new TypeError(`it has returned ${shown(result)} instead of true or false`)
}

export class FunctionRules implements AskedSource {
  readonly file = name
  readonly cacheSize = 0
  readonly cacheMillis = 0
  readonly now = () => performance.now()
  private readonly authorize: (request: AccessRequest) => unknown
  private readonly calls: Calls
  private readonly promised = new WeakMap<RuleQuestion, Promise<Decision | undefined>>()

  constructor(authorize: (request: AccessRequest) => unknown, calls: Calls) {
    this.authorize = authorize
    this.calls = calls
  }

  decideNow(
    { address = "", clientId, listener = "", userName }: Subject,
    question: RuleQuestion
  ): Decision | undefined {
    const { authorize } = this
    const { action, qos, retain, topic } = question
    const call = () => authorize({ clientId, userName, address, listener, action, topic, qos, retain })
    const result = this.calls.ask({ name, call, read: decisionOf, otherwise: sourceFailed })
    if (!(result instanceof Promise)) return result
    this.promised.set(question, result)
    return awaited
  }

  fetch(
    _subject: Subject,
    questions: ReadonlyArray<RuleQuestion>,
    onResult: (question: RuleQuestion, result: FetchedDecision) => void,
    done: () => void
  ): () => void {
    let isStopped = false
    void Promise.all(questions.map(async (one) => await (this.promised.get(one) ?? sourceFailed))).then((decisions) => {
      if (isStopped) return
      questions.forEach((question, index) => onResult(question, { decision: decisions[index], keeps: false }))
      done()
    })
    return () => void (isStopped = true)
  }
}
