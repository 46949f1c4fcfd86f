// Carries out the commands of `emqttd ctl`: each function sends a request to the node and prints the answer, as text or
// JSON.
import { Console, Effect } from "effect"
import { NotFound } from "../../manage/faults.ts"
import { ExitCode, type ExitWith, exitWith } from "../Exit.ts"
import { combinedCounts, combinedReloads, combinedStatus, combinedTree } from "../../manage/node/api.ts"
import { combinedListeners } from "../../manage/listeners/api.ts"
import { counterLines, listenerLines, nodeLines, plain, statusLines, treeLines, workerLines } from "./render.ts"
import { askEach, askThere, type Missing, type NodeClient, type Target } from "./askNode.ts"

export type Told = Effect.Effect<void, ExitWith>

export const print = <A>(target: Target, answer: A, lines: (answer: A) => ReadonlyArray<string>): Effect.Effect<void> =>
  Effect.suspend(() => {
    if (target.json) return Console.log(JSON.stringify(answer, null, 2))
    const text = lines(answer).join("\n")
    return text === "" ? Effect.void : Console.log(text)
  })

/** Prints a line on stderr for each worker that did not answer. */
export const tellMissing = (missing: ReadonlyArray<Missing>): Effect.Effect<void> =>
  Effect.forEach(missing, ({ reason }) => Console.error(`emqttd: ${reason}`), { discard: true })

/** Returns the answers of all workers that answer. At least one has to. */
export const gathered = <A, E>(target: Target, question: (client: NodeClient) => Effect.Effect<A, E>) =>
  Effect.gen(function* () {
    const { missing, there: [first, ...rest] } = yield* askThere(target, question)
    yield* tellMissing(missing)
    return [first.answer, ...rest.map(({ answer }) => answer)] as const
  })

export const status = (target: Target): Told =>
  Effect.gen(function* () {
    const { missing, there: [first, ...rest] } = yield* askThere(target, (node) => node.node.status())
    const { nodes } = first.answer
    if (nodes !== undefined) {
      yield* print(target, first.answer, (joint) => [...statusLines(joint), "", ...nodeLines(nodes)])
      return first.answer.health.ok ? undefined : yield* exitWith(ExitCode.Refused, [])
    }
    const answer = combinedStatus([first.answer, ...rest.map(({ answer }) => answer)])
    const workers = [first, ...rest].map(({ answer, worker }) => ({ worker, ...answer }))
    if (workers.length + missing.length === 1) yield* print(target, answer, statusLines)
    else {
      const numbers = missing.map(({ worker }) => worker)
      yield* print(target, { ...answer, workers, missing }, () => [
        ...statusLines(answer),
        "",
        ...workerLines(workers, numbers)
      ])
      yield* tellMissing(missing)
    }
    if (!answer.health.ok) return yield* exitWith(ExitCode.Refused, [])
  })

export const reload = (target: Target): Told =>
  Effect.gen(function* () {
    const answer = combinedReloads(yield* askEach(target, (node) => node.node.reload()))
    yield* print(target, answer, ({ need_restart }) => [
      ...(answer.faults.length === 0 ? ["settings read again"] : []),
      ...need_restart.map((key) => `changed, but needs a restart: ${key}`)
    ])
    if (answer.faults.length === 0) return
    return yield* exitWith(ExitCode.Refused, answer.faults.map((fault) => `emqttd: ${fault}`))
  })

export const tree = (target: Target, limit: number | undefined): Told =>
  Effect.gen(function* () {
    const { missing, there } = yield* askThere(target, (node) => node.node.tree({ query: { limit } }))
    yield* tellMissing(missing)
    const isAlone = there.length + missing.length === 1
    const all = there.map(({ answer, worker }) => [worker, answer] as const)
    yield* print(target, isAlone ? there[0].answer : combinedTree(all), treeLines)
  })

export const counters = (target: Target): Told =>
  Effect.gen(function* () {
    const all = yield* gathered(target, (node) => node.node.counters())
    yield* print(target, combinedCounts(all), counterLines)
  })

export const listenersList = (target: Target): Told =>
  Effect.gen(function* () {
    const all = yield* gathered(target, (node) => node.listeners.list())
    yield* print(target, combinedListeners(all), listenerLines)
  })

export const listenerStart = (target: Target, name: string): Told =>
  Effect.gen(function* () {
    yield* askEach(target, (node) => node.listeners.start({ params: { name } }))
    yield* print(target, { started: name }, () => [`listening: ${name}`])
  })

export const listenerStop = (target: Target, name: string): Told =>
  Effect.gen(function* () {
    yield* askEach(target, (node) => node.listeners.stop({ params: { name } }))
    yield* print(target, { stopped: name }, () => [`stopped: ${name}`])
  })

/** Sends the request to all workers. It succeeds if one of them has the client or user; the others answer NotFound. */
export const toldToAll = <E>(target: Target, order: (client: NodeClient) => Effect.Effect<void, E | NotFound>): Told =>
  Effect.gen(function* () {
    const { missing, there } = yield* askThere(target, (node) =>
      Effect.catch(
        Effect.as(order(node), ""),
        (error): Effect.Effect<string, E | NotFound> =>
          error instanceof NotFound ? Effect.succeed(error.message) : Effect.fail(error)
      ))
    if (there.some(({ answer }) => answer === "")) return
    yield* tellMissing(missing)
    return yield* exitWith(ExitCode.Refused, [`emqttd: ${there[0].answer}`], "NotFound")
  })

export const kick = (target: Target, clientId: string): Told =>
  Effect.gen(function* () {
    yield* toldToAll(target, (node) => node.clients.kick({ params: { clientId } }))
    yield* print(target, { kicked: clientId }, () => [`disconnected: ${plain(clientId)}`])
  })
