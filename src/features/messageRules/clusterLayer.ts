// Moves the dead letters of a node that leaves to another member. They keep their keys, so a repetition changes
// nothing.
import { Effect, Layer } from "effect"
import { BodyReader, BodyWriter } from "../../cluster/frameBody.ts"
import { requestKind } from "../../cluster/requests/RequestKind.ts"
import { addHooks, ownCluster } from "../../manage/feature/Extension.ts"
import { parts } from "../../manage/feature/parts.ts"
import { deadLetterKind, type HandOver } from "../../store/StoredState.ts"
import { awaitBatch } from "../../store/whenCommitted.ts"
import { MessageRulesService } from "./MessageRulesService.ts"
import { VersionService } from "./VersionService.ts"

/** The response is true when the record is committed, and false if the member does not take it. */
const deadLetter = requestKind<{ readonly key: string; readonly value: Uint8Array }, boolean>("dead letter", {
  request: {
    write: ({ key, value }) => new BodyWriter().text(key).data(value).written(),
    read: (bytes) => {
      const reader = new BodyReader(bytes)
      return { key: reader.text(), value: reader.data() }
    }
  }
})

export const layer = Layer.effect(VersionService)(Effect.gen(function* () {
  const node = yield* ownCluster
  const { extensions, journal } = yield* parts("extensions", "journal")
  const letters = () => extensions.get(MessageRulesService)?.deadLetters
  const receive = Effect.fnUntraced(function* (key: string, value: Uint8Array) {
    // Dead letters outlast their message rule or Kafka source, so this node may have neither.
    yield* extensions.load(MessageRulesService)
    return node.lifecycle.state === "member" && letters()?.receive(key, value) === true &&
      (yield* Effect.isSuccess(awaitBatch(journal, journal.barrier())))
  })
  node.requests.serve(deadLetter, ({ key, value }) => Effect.runPromise(receive(key, value)))
  const held = () => letters()?.size ?? 0
  const handOver: HandOver = {
    held,
    move: Effect.fnUntraced(function* (receivers) {
      for (const receiver of receivers()) {
        for (const record of letters()?.records() ?? []) {
          const result = yield* Effect.promise(() => node.requests.ask(deadLetter, receiver, record))
          if (!("response" in result && result.response)) break
          letters()?.remove(record.rule, record.id)
        }
      }
      if (held() > 0) {
        return yield* Effect.fail({ message: "no member takes the refused results; retry or discard them" })
      }
    })
  }
  const unread = { record: deadLetterKind, kind: "refused_results", reason: "this node has no message rules any more" }
  yield* addHooks({
    handOvers: { rule_queues: handOver },
    leftBehind: () => letters() === undefined ? unread : undefined
  })
  return node.version
}))
