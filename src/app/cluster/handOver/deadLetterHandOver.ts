// Moves the results that a sink has refused to another member. They keep their keys, so a repetition changes nothing.
import { Effect } from "effect"
import { BodyReader } from "../../../cluster/BodyReader.ts"
import { BodyWriter } from "../../../cluster/BodyWriter.ts"
import { requestKind } from "../../../cluster/requests/RequestKind.ts"
import { awaitBatch } from "../../../store/awaitBatch.ts"
import type { Journal } from "../../../store/Journal.ts"
import type { HandOver } from "../../../store/StoredState.ts"
import type { PreparedNode } from "../ClusteredNode.ts"
import type { StartedBroker } from "./Leaving.ts"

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

export const deadLetterHandOver = (node: PreparedNode, journal: Journal, started: StartedBroker): HandOver => {
  const letters = () => started()?.messageRules.current?.deadLetters
  node.requests.serve(
    deadLetter,
    ({ key, value }) =>
      node.lifecycle.state === "member" && letters()?.receive(key, value) === true &&
      Effect.runPromise(Effect.isSuccess(awaitBatch(journal, journal.barrier())))
  )
  const held = () => letters()?.size ?? 0
  return {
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
}
