// Makes the conditions of watches from their SQL. Only a broker with such a watch loads this.
import { JsonMemo, MessageColumns, parseCondition, Scope } from "../../../messageRules/sql/index.ts"
import { nodeName, type Parts } from "../../../../manage/server/NodeParts.ts"
import type { Message } from "../../../../mqtt/Message.ts"
import type { CompileCondition } from "./MessageCondition.ts"

/** Other clients wait while a condition reads a payload. */
const largestPayload = 1024 * 1024

export const compileCondition = (node: Parts<"currentSettings" | "publish" | "scheduler">): CompileCondition => {
  // All conditions share the decoded payload.
  const decoded = new WeakMap<Message, readonly [MessageColumns, JsonMemo]>()
  const scopeOf = (message: Message): Scope => {
    let known = decoded.get(message)
    if (known === undefined) {
      const timestamp = Math.round(node.scheduler.clock.toSystemTime(message.receivedAt))
      known = [
        new MessageColumns(message, { id: "", node: nodeName(node), timestamp, formats: node.publish.hooks }),
        new JsonMemo()
      ]
      decoded.set(message, known)
    }
    return new Scope(...known)
  }
  return (sql) => {
    const condition = parseCondition(sql)
    // The checks of the settings report this too.
    if ("message" in condition) {
      return {
        test: () => `the condition is wrong: ${condition.message}`,
        isAbout: () => true,
        valuesIn: () => ""
      }
    }
    return {
      test: (message) =>
        message.payloadLength > largestPayload ? "the payload is larger than 1 MiB" : condition.test(scopeOf(message)),
      isAbout: (message) => condition.isAbout(scopeOf(message)),
      valuesIn: (message) => condition.valuesIn(scopeOf(message))
    }
  }
}
